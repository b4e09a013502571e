package share

import (
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/session/waiting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

// client is a member that accepts a fixed number of messages and never acknowledges them.
type client struct {
	id     string
	room   int
	denied string // a topic that the member may not read
	got    []string
}

func (c *client) ID() string                                  { return c.id }
func (c *client) IsPersistent() bool                          { return false }
func (c *client) Joined(*Group)                               {}
func (c *client) Room() (free, window int)                    { return c.room, 100 }
func (c *client) Inspect(string, *waiting.Search) MemberState { return MemberState{} }

func (c *client) Adopt(string) []store.Position { return nil }

func (c *client) Offer(rec *store.Record, _ *router.Subscription, _ string, _ bool) (answer Answer, qos byte) {
	switch {
	case rec.Topic == c.denied:
		return Denied, rec.QoS
	case c.room == 0:
		return Full, rec.QoS
	}
	c.room--
	c.got = append(c.got, string(rec.Payload))
	if rec.QoS == 0 {
		return Sent, rec.QoS
	}
	return Pending, rec.QoS
}

// newGroups returns Groups backed by an embedded store. Their tasks only run when a test calls
// them.
func newGroups(t *testing.T) *Groups {
	t.Helper()
	st, err := local.Open(local.Options{Dir: "data", FS: vfs.NewMem(), DiskReserve: -1, RetentionTime: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := st.Close(); err != nil {
			t.Error(err)
		}
	})
	gs, err := Load(Options{
		Store: st, Router: router.New(), Log: throttle.New(slog.New(slog.DiscardHandler), time.Second, time.Now),
		Lagging: new(atomic.Int64), Dropped: new(drop.Ledger), Now: time.Now,
		Task: func(func() bool) func() { return func() {} },
	})
	if err != nil {
		t.Fatal(err)
	}
	return gs
}

// joinAll adds the members to a group for the topic "t".
func (gs *Groups) joinAll(members ...*client) (g *Group) {
	for _, m := range members {
		g = gs.Join(m, "$share/g/t", &router.Subscription{Filter: "t", QoS: 1, Start: []store.Position{{}}}, 1)
	}
	return g
}

func roundRobinOf(g *Group) *roundRobin { return g.dispatcher.(*roundRobin) }

func (c *client) want(t *testing.T, payloads ...string) {
	t.Helper()
	if !slices.Equal(c.got, payloads) {
		t.Errorf("%s got %q, want %q", c.id, c.got, payloads)
	}
}

// A new group can see a QoS 0 message through both catch-up and live delivery. It dispatches the
// message once, whichever comes first.
func TestSharedQoS0Once(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gs := newGroups(t)
		sub := &client{id: "sub", room: 100}
		g := gs.joinAll(sub)
		for i, readFirst := range []bool{true, false} {
			rec := store.Record{Position: store.Position{Offset: int64(1000 + i)}, Topic: "t", Payload: fmt.Append(nil, i)}
			read := func() {
				roundRobinOf(g).dispatchPage(&cursor.Page{
					Records: []store.Record{rec}, From: []store.Position{{Offset: rec.Offset}},
					Next: []store.Position{{Offset: rec.Offset + 1}},
				})
			}
			if readFirst {
				read()
			}
			g.Deliver(&rec, []*router.Subscription{&g.sub})
			read()
			sub.want(t, []string{"0", "1"}[:i+1]...)
		}
	})
}

// Messages are dispatched round-robin, skipping members that are full or may not read the topic. A
// message that no member accepts is left for catch-up, and returned messages are queued for another
// member.
func TestMembersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gs := newGroups(t)
		a, b := &client{id: "a", room: 2}, &client{id: "b", room: 100}
		g := gs.joinAll(a, b)
		roundRobinOf(g).cursors = cursor.List{{Queue: 0, Live: true}}
		deliver := func(offset int64, topic string) {
			g.Deliver(&store.Record{Position: store.Position{Offset: offset}, Topic: topic, QoS: 1, Payload: fmt.Append(nil, offset)},
				[]*router.Subscription{&g.sub})
		}
		for offset := range int64(6) {
			deliver(offset, "t")
		}
		a.want(t, "1", "3")
		b.want(t, "0", "2", "4", "5")
		a.denied, b.denied = "t/secret", "t/secret"
		deliver(6, "t/secret") // no member may read it, so it is skipped
		if s := g.state(); s.Behind || s.Pending != 6 {
			t.Errorf("%+v", s)
		}
		b.room = 0
		deliver(7, "t")
		deliver(8, "t")
		if s := g.state(); !s.Behind || s.Pending != 6 || roundRobinOf(g).cursors[0].Next != 7 || gs.opts.Lagging.Load() != 1 {
			t.Errorf("with all members full: %+v, cursor %+v", s, roundRobinOf(g).cursors[0])
		}
		g.Leave(a, true)
		g.Requeue([]store.Position{{Offset: 1}, {Offset: 3}})
		g.Acked(store.Position{Offset: 0})
		if s := g.state(); !slices.Equal(s.Members, []string{"b"}) || s.Pending != 5 || !slices.Equal(g.returned,
			[]store.Position{{Offset: 1}, {Offset: 3}}) {
			t.Errorf("after a left: %+v, returned messages %v", s, g.returned)
		}
		g.Leave(b, true)
		gs.EndUnused([]*Group{g})
		if len(gs.States()) != 0 {
			t.Errorf("remaining groups: %+v", gs.States())
		}
	})
}

// A group that stops within a page of several queues does not repeat a message of the other queues.
func TestPartOfAMergedPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t).joinAll(&client{id: "a", room: 1})
		first, second := store.Position{Queue: 0, Offset: 5}, store.Position{Queue: 1, Offset: 8}
		roundRobinOf(g).dispatchPage(&cursor.Page{
			From:    []store.Position{first, second},
			Records: []store.Record{{Position: first, Topic: "t", QoS: 2}, {Position: second, Topic: "t", QoS: 2}},
		})
		if a, b := roundRobinOf(g).cursors.At(0).Next, roundRobinOf(g).cursors.At(1).Next; a != 6 || b != 8 {
			t.Errorf("the group continues at %d and %d, want 6 and 8", a, b)
		}
	})
}
