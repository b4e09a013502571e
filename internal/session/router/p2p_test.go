package router

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A p2p message reaches its client once, even if the client's other subscriptions match it. It also
// reaches ordinary subscribers of the topic.
func TestP2P(t *testing.T) {
	r := New()
	one, plain, other := &target{}, &target{}, &target{}
	p2p := &Subscription{Target: one, Filter: "p2p"}
	r.AddP2P("c", p2p)
	r.Add(&Subscription{Target: one, Filter: "t/#"})
	r.Add(&Subscription{Target: plain, Filter: "t/p2p/c"})
	r.AddP2P("d", &Subscription{Target: other, Filter: "p2p"})
	r.Deliver([]store.Record{at(0, "t/p2p/c"), at(1, "x/p2p/c/y"), at(2, "/p2p/c/"), at(3, "t/p2p/e"), at(4, "t/p2pc/c")})
	one.want(t, "t/p2p/c p2p t/#", "x/p2p/c/y p2p", "/p2p/c/ p2p", "t/p2p/e t/#", "t/p2pc/c t/#")
	plain.want(t, "t/p2p/c t/p2p/c")
	other.want(t)
	r.RemoveP2P("c", &Subscription{Target: one}) // an older subscription of the same client
	r.Deliver([]store.Record{at(5, "x/p2p/c")})
	one.want(t, "x/p2p/c p2p")
	r.RemoveP2P("c", p2p)
	r.Deliver([]store.Record{at(6, "x/p2p/c"), at(7, "t/p2p/c")})
	one.want(t, "t/p2p/c t/#")
}
