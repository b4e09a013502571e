package share

import (
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

// client is a member that has room for some messages, and acknowledges none.
type client struct {
	id     string
	room   int
	denied string // topic that it may not read
	got    []string
}

func (c *client) ID() string                    { return c.id }
func (c *client) IsKept() bool                  { return false }
func (c *client) Joined(*Group)                 {}
func (c *client) Room() (free, window int)      { return c.room, 100 }
func (c *client) Adopt(string) []store.Position { return nil }

func (c *client) Offer(rec *store.Record, _ *router.Subscription, _ string) Answer {
	switch {
	case rec.Topic == c.denied:
		return Denied
	case c.room == 0:
		return Full
	}
	c.room--
	c.got = append(c.got, string(rec.Payload))
	if rec.QoS == 0 {
		return Sent
	}
	return Pending
}

// newGroups returns groups on an embedded store. Their tasks run only when a test runs them.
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
		Counters: Counters{Lagging: new(atomic.Int64), Full: new(atomic.Int64), Lost: new(atomic.Int64), Ended: new(atomic.Int64)},
		Task:     func(func() bool) func() { return func() {} },
	})
	if err != nil {
		t.Fatal(err)
	}
	return gs
}

// join makes members of one group for topic t.
func (gs *Groups) joinAll(members ...*client) (g *Group) {
	for _, m := range members {
		g = gs.Join(m, "$share/g/t", &router.Subscription{Filter: "t", QoS: 1, Start: []store.Position{{}}}, 1)
	}
	return g
}

func (c *client) want(t *testing.T, payloads ...string) {
	t.Helper()
	if !slices.Equal(c.got, payloads) {
		t.Errorf("%s got %q, want %q", c.id, c.got, payloads)
	}
}

// A message of QoS 0 that the group reads and is handed is given to one member once, whichever is first: a group that has just begun is given it when it reads on.
func TestSharedQoS0Once(t *testing.T) {
	gs := newGroups(t)
	sub := &client{id: "sub", room: 100}
	g := gs.joinAll(sub)
	for i, readFirst := range []bool{true, false} {
		rec := store.Record{Position: store.Position{Offset: int64(1000 + i)}, Topic: "t", Payload: fmt.Append(nil, i)}
		read := func() {
			g.handOutPage(&cursor.Page{Records: []store.Record{rec}, From: []store.Position{{Offset: rec.Offset}}, Next: []store.Position{{Offset: rec.Offset + 1}}})
		}
		if readFirst {
			read()
		}
		g.Deliver(&rec, []*router.Subscription{&g.sub})
		read()
		sub.want(t, []string{"0", "1"}[:i+1]...)
	}
}

// Each message goes to one member, in turn, and past those that have no room or may not read it. What no member takes is read from the store later; what a member gives back goes to
// another one.
func TestMembersTakeTurns(t *testing.T) {
	gs := newGroups(t)
	a, b := &client{id: "a", room: 2}, &client{id: "b", room: 100}
	g := gs.joinAll(a, b)
	g.cursors = cursor.List{{Queue: 0, Live: true}}
	deliver := func(offset int64, topic string) {
		g.Deliver(&store.Record{Position: store.Position{Offset: offset}, Topic: topic, QoS: 1, Payload: fmt.Append(nil, offset)}, []*router.Subscription{&g.sub})
	}
	for offset := range int64(6) {
		deliver(offset, "t")
	}
	a.want(t, "1", "3")
	b.want(t, "0", "2", "4", "5")
	a.denied, b.denied = "t/secret", "t/secret"
	deliver(6, "t/secret") // nobody may read it, so nobody waits for it
	if s := g.state(); s.Behind || s.Pending != 6 {
		t.Errorf("%+v", s)
	}
	b.room = 0
	deliver(7, "t")
	deliver(8, "t")
	if s := g.state(); !s.Behind || s.Pending != 6 || g.cursors[0].Next != 7 || gs.opts.Counters.Lagging.Load() != 1 {
		t.Errorf("when nobody has room: %+v, cursor %+v", s, g.cursors[0])
	}
	g.Leave(a, true)
	g.GiveBack([]store.Position{{Offset: 1}, {Offset: 3}})
	g.Acked(store.Position{Offset: 0})
	if s := g.state(); !slices.Equal(s.Members, []string{"b"}) || s.Pending != 5 || !slices.Equal(g.returned, []store.Position{{Offset: 1}, {Offset: 3}}) {
		t.Errorf("when a has left: %+v, to be handed out again %v", s, g.returned)
	}
	g.Leave(b, true)
	if gs.EndUnused([]*Group{g}); len(gs.States()) != 0 {
		t.Errorf("left: %+v", gs.States())
	}
}
