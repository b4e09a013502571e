package session

import (
	"fmt"
	"maps"
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/share"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const crewFilter = "$share/crew/jobs/#"

func orderCrew(b *broker) { b.ordered = []string{"crew"} }

// newOrderedCluster starts nodes of which only the first few list the group as ordered.
func newOrderedCluster(t *testing.T, listing, others int) *cluster {
	c := newCluster(t, 0)
	for i := range listing + others {
		c.ordered = nil
		if i < listing {
			c.ordered = []string{"crew"}
		}
		c.start()
	}
	return c
}

// crew drives the members of a group that has one topic in each unit. A member processes a message
// when it acknowledges it, and forgets the others when it leaves.
type crew struct {
	t          *testing.T
	members    map[string]*client
	sent, done [store.ShareUnits]int
	seen       map[string]int
	anyOrder   bool
}

func newCrew(t *testing.T) *crew {
	return &crew{t: t, members: map[string]*client{}, seen: map[string]int{}}
}

func topicInUnit(u int) string {
	for i := 0; ; i++ {
		if name := fmt.Sprint("jobs/", i); store.TopicUnitOf(name) == u {
			return name
		}
	}
}

func (c *crew) join(b *broker, id string, window int) {
	cl, _ := b.connect(mqtt.V5, id, keep, func(p *mqtt.Connect) { p.ReceiveMaximum = uint16(window) })
	c.subscribe(cl, 2)
	c.members[id] = cl
}

func (c *crew) subscribe(cl *client, qos byte) {
	cl.packet(&mqtt.Subscribe{PacketID: 77, Filters: []mqtt.SubscribeFilter{{Filter: []byte(crewFilter), QoS: qos}}})
	for r := cl.packetOf(mqtt.SUBACK); r.h.Type != mqtt.SUBACK; r = cl.packetOf(mqtt.SUBACK) {
		c.process(cl, r)
	}
}

func (c *crew) leave(id string) {
	c.members[id].gone()
	delete(c.members, id)
}

func (c *crew) publish(pub *client, u int, qos byte) {
	pub.send(topicInUnit(u), fmt.Sprint(u, c.sent[u]), qos)
	c.sent[u]++
}

func (c *crew) publishRounds(b *broker, rounds int, qos byte) {
	pub, _ := b.connect(mqtt.V5, "pub")
	for i := range rounds * store.ShareUnits {
		c.publish(pub, i%store.ShareUnits, qos)
	}
	pub.gone()
}

func (c *crew) process(cl *client, r *received) {
	got := map[string]int{}
	cl.takes(r, got)
	for payload := range got {
		var u, n int
		_, err := fmt.Sscan(payload, &u, &n)
		testutil.Must(c.t, err)
		c.seen[payload]++
		if c.seen[payload] > 1 {
			continue
		}
		if n != c.done[u] && !c.anyOrder {
			c.t.Fatalf("unit %d: message %d overtook message %d", u, n, c.done[u])
		}
		c.done[u]++
	}
}

// finish runs all members but the stalled ones, until the given number of units has no backlog.
func (c *crew) finish(units int, stalled ...string) {
	c.t.Helper()
	testutil.Eventually(c.t, fmt.Sprint(units, " units are complete"), func() bool {
		for id, cl := range c.members {
			for !slices.Contains(stalled, id) && len(cl.got) > 0 {
				c.process(cl, <-cl.got)
			}
		}
		complete := 0
		for u := range c.sent {
			if c.done[u] == c.sent[u] {
				complete++
			}
		}
		return complete >= units
	}, func() string { return fmt.Sprint("sent ", c.sent, ", processed ", c.done) })
}

func (c *crew) wantNoRepeats() {
	c.t.Helper()
	for payload, times := range c.seen {
		if times > 1 {
			c.t.Errorf("message %q was processed %d times", payload, times)
		}
	}
}

// awaitMode waits until a node holds the given number of units in the given mode.
func (p *process) awaitMode(ordered bool, units int) {
	p.t.Helper()
	testutil.Eventually(p.t, "the node holds its units", func() bool {
		sh, err := p.Share(crewFilter, 0)
		return err == nil && sh != nil && sh.Order.Active == ordered && bits.OnesCount16(uint16(sh.Mine)) == units
	})
}

// Each topic is processed once and in order, while members come and go with messages in flight.
func TestOrderedChurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		c := newOrderedCluster(t, 3, 0)
		for _, nodes := range [][]*broker{{newBroker(t, orderCrew)}, {c.nodes[0].broker, c.nodes[1].broker, c.nodes[2].broker}} {
			r, w := rand.New(rand.NewPCG(testutil.Seed(t), 0)), newCrew(t)
			ids := []string{"a", "b", "c", "d", "e"}
			pub, _ := nodes[0].connect(mqtt.V5, "pub")
			w.join(nodes[0], "a", 5)
			for step := range testutil.Size(t, 150, 1000) {
				if step%5 == 0 {
					raceWithTick()
				}
				switch id, n := ids[r.IntN(len(ids))], r.IntN(10); {
				case w.members[id] == nil:
					w.join(nodes[r.IntN(len(nodes))], id, 5+r.IntN(20))
				case n < 2:
					w.leave(id)
				case n < 5:
					for range r.IntN(10) {
						w.publish(pub, r.IntN(store.ShareUnits), byte(1+r.IntN(5)/4))
					}
				default:
					for left := r.IntN(30); left > 0 && len(w.members[id].got) > 0; left-- {
						w.process(w.members[id], <-w.members[id].got)
					}
				}
			}
			for _, id := range ids {
				if w.members[id] == nil {
					w.join(nodes[0], id, 20)
				}
			}
			w.finish(store.ShareUnits)
			w.wantNoRepeats()
		}
	})
}

// A member changes the QoS of its subscription while the group delivers to it. The race detector
// fails this test if the group reads the subscription's options without the member's lock.
func TestOrderedMemberChangesQoS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		b, w := newBroker(t, orderCrew), newCrew(t)
		w.join(b, "member", 100)
		pub, _ := b.connect(mqtt.V5, "pub")

		for i := range 50 {
			pub.publish(topicInUnit(0), fmt.Sprint(0, i), 1, 9)
			w.sent[0]++
			w.subscribe(w.members["member"], byte(1+i%2))
			pub.wantAck(mqtt.PUBACK, 9, mqtt.Success)
		}

		w.finish(store.ShareUnits)
		w.wantNoRepeats()
	})
}

// A stalled member holds up only its own units, and does not collect more as others come and go.
func TestOrderedStalledMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, w := newBroker(t, orderCrew), newCrew(t)
		w.join(b, "stalled", 20)
		w.join(b, "healthy", 20)
		w.publishRounds(b, 4, 1)
		for range 3 {
			w.finish(8, "stalled")
			w.join(b, "visitor", 20)
			w.leave("visitor")
			w.publishRounds(b, 1, 1)
		}
		w.finish(8, "stalled")
		w.leave("stalled")
		w.finish(16)
		w.wantNoRepeats()
	})
}

// holdOneUnit lets the only member receive a QoS 2 message without answering it.
func (c *crew) holdOneUnit(b *broker) {
	c.join(b, "holder", 1)
	pub, _ := b.connect(mqtt.V5, "first")
	c.publish(pub, 3, 2)
	c.members["holder"].wantPublish(topicInUnit(3), "3 0", 2)
}

// An unanswered QoS 2 delivery holds its unit until the session ends, even across a crash.
func TestOrderedQoS2HoldsAcrossCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, w := newBroker(t, orderCrew), newCrew(t)
		w.holdOneUnit(b)
		b.crash()
		clear(w.members)
		w.join(b, "other", 20)
		w.publishRounds(b, 2, 2)
		w.finish(15)
		b.connect(mqtt.V5, "holder") // a clean start drops the message [MQTT-4.8.2-5]
		w.done[3]++
		w.finish(16)
		w.wantNoRepeats()
		if w.seen["3 0"] != 0 {
			t.Error("another member received the started QoS 2 message")
		}
	})
}

// The hold ends when the session returns to another node, whether or not its own node is alive.
func TestOrderedQoS2HoldsAcrossNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, killed := range []bool{false, true} {
			c, w := newOrderedCluster(t, 2, 0), newCrew(t)
			w.holdOneUnit(c.nodes[0].broker)
			if killed {
				c.nodes[0].kill()
				clear(w.members)
			} else {
				w.leave("holder")
			}
			b := c.nodes[1].broker
			w.join(b, "other", 20)
			w.publishRounds(b, 2, 1)
			w.finish(15)
			if w.done[3] != 0 {
				t.Errorf("another member received %d messages of the held unit", w.done[3])
			}
			w.join(b, "holder", 20)
			w.finish(16)
			w.wantNoRepeats()
		}
	})
}

// A group whose units have different backlogs changes its mode twice, and neither loses nor repeats
// a message.
func TestOrderedModeChangesAtRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, w := newBroker(t, orderCrew), newCrew(t)
		w.join(b, "stalled", 2)
		w.join(b, "healthy", 20)
		w.publishRounds(b, 4, 1)
		w.finish(8, "stalled")
		w.anyOrder = true // a member of the ordinary group can get messages even before its SUBACK
		for _, ordered := range [][]string{nil, {"crew"}, nil} {
			b.ordered = ordered
			b.restart()
			clear(w.members)
			w.join(b, "stalled", 1)
		}
		w.join(b, "healthy", 20)
		w.publishRounds(b, 1, 1)
		w.finish(16)
		w.wantNoRepeats()
	})
}

// A group is ordered on all nodes for as long as a node that lists it has a member.
func TestOrderedNodesDisagree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, w := newOrderedCluster(t, 1, 1), newCrew(t)
		listing, other := c.nodes[0], c.nodes[1]
		w.anyOrder = true
		w.join(other.broker, "a", 10)
		w.publishRounds(other.broker, 2, 2)
		w.join(listing.broker, "b", 10)
		listing.awaitMode(true, 8)
		other.awaitMode(true, 8)
		w.finish(16)

		w.anyOrder = false
		w.publishRounds(other.broker, 4, 1)
		w.finish(8, "b")

		w.anyOrder = true
		w.leave("b")
		other.awaitMode(false, 16)
		w.publishRounds(other.broker, 1, 1)
		w.finish(16)
		w.wantNoRepeats()
	})
}

// A group changes its mode with QoS 1 and 2 messages in flight and a backlog. Their member stays,
// or disconnects before or after the change. Its QoS 1 messages then go to another member, and its
// QoS 2 messages wait for its session [MQTT-4.8.2-4].
func TestOrderedModeChangesInFlight(t *testing.T) {
	for _, ordered := range []bool{true, false} {
		for _, leaves := range []string{"never", "before", "after"} {
			t.Run(fmt.Sprintf("ordered=%v,leaves=%s", ordered, leaves), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { changeModeInFlight(t, ordered, leaves) })
			})
		}
	}
}

func changeModeInFlight(t *testing.T, toOrdered bool, leaves string) {
	c, w := newOrderedCluster(t, 1, 1), newCrew(t)
	listing, other := c.nodes[0], c.nodes[1]
	w.anyOrder = true
	w.join(other.broker, "slow", 4)
	if toOrdered {
		other.awaitMode(false, 16)
	} else {
		w.join(listing.broker, "listing", 1)
		other.awaitMode(true, 8)
	}
	// The first four messages fill the window, two of each QoS. Each is in a different unit.
	sh, err := other.Share(crewFilter, 0)
	testutil.Must(t, err)
	pub, _ := other.connect(mqtt.V5, "first")
	for u, sent := 0, 0; sent < 4; u++ {
		if sh.Mine.Has(u) {
			w.publish(pub, u, byte(1+sent%2))
			sent++
		}
	}
	testutil.Eventually(t, "the window is full", func() bool { return len(w.members["slow"].got) == 4 })
	w.join(other.broker, "spare", 1) // keeps the group on this node
	w.publishRounds(other.broker, 1, 1)

	if leaves == "before" {
		w.leave("slow")
	}
	if toOrdered {
		w.join(listing.broker, "listing", 1)
	} else {
		w.leave("listing")
	}
	state := func() share.State { return other.m.groups.States()[0] }
	testutil.Eventually(t, "the mode has changed", func() bool { return state().Ordered == toOrdered })
	if leaves == "after" {
		w.leave("slow")
	}
	settle := func(units, pending int) {
		testutil.Eventually(t, fmt.Sprint(pending, " messages are pending"), func() bool {
			w.finish(units) // also answers PUBREL, and receives any duplicates
			return state().Pending == pending && !state().Behind
		})
	}
	if leaves != "never" {
		held := 0
		if toOrdered && leaves == "after" { // only an ordered group waits for the session
			held = 2
		}
		settle(14, held)
		w.join(other.broker, "slow", 4)
	}
	settle(16, 0)
	w.wantNoRepeats()
}

// The QoS 0 messages of a topic go to one member, once, and more than 16 members share 16 units.
func TestOrderedQoS0(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, w := newBroker(t, orderCrew), newCrew(t)
		for i := range 18 {
			w.join(b, fmt.Sprint("m", i), 20)
		}
		w.publishRounds(b, 3, 0)
		busy := maps.Clone(w.members)
		maps.DeleteFunc(busy, func(_ string, cl *client) bool { return len(cl.got) != 3 })
		if len(busy) != 16 {
			t.Errorf("%d members have the messages of one topic, want 16", len(busy))
		}
		w.finish(16)
		w.wantNoRepeats()
	})
}
