package session

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// acknowledge acknowledges all messages that the client has received, and counts them in the given
// map.
func (cl *client) acknowledge(seen map[string]int) {
	for len(cl.got) > 0 {
		cl.takeOne(seen)
	}
}

// join subscribes the client, and acknowledges any messages that arrive before SUBACK.
func (cl *client) join(filter string, qos byte, seen map[string]int) {
	cl.t.Helper()
	cl.packet(&mqtt.Subscribe{PacketID: 77, Filters: []mqtt.SubscribeFilter{{Filter: []byte(filter), QoS: qos}}})
	for {
		r := cl.packetOf(mqtt.SUBACK)
		if r.h.Type == mqtt.SUBACK {
			if code := mqtt.ReasonCode(r.body[len(r.body)-1]); code != mqtt.ReasonCode(qos) {
				cl.t.Fatalf("SUBACK %v", code)
			}
			return
		}
		cl.takes(r, seen)
	}
}

// While members join and leave on different nodes, each message is acknowledged exactly once. Only
// the unacknowledged messages of a departing member are redelivered.
func TestClusterSharedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		r := rand.New(rand.NewPCG(testutil.Seed(t), 0))
		c := newCluster(t, 3)
		pub, _ := c.nodes[0].connect(mqtt.V5, "pub")
		// keeps the group alive while no member is connected
		anchor, _ := c.nodes[0].connect(mqtt.V5, "anchor", keep)
		anchor.subscribe("$share/g/jobs/#", 1)
		seen, sent := map[string]int{}, 0
		members := []*client{anchor}
		for step := range 150 {
			if step%5 == 0 {
				raceWithTick()
			}
			switch n := r.IntN(10); {
			case n < 2 && len(members) < 8:
				cl, _ := c.nodes[r.IntN(3)].connect(mqtt.V5, fmt.Sprint("m", step), func(p *mqtt.Connect) {
					p.ReceiveMaximum = uint16(1 + r.IntN(20))
					if r.IntN(2) == 0 {
						keep(p)
					}
				})
				cl.join("$share/g/jobs/#", 1, seen)
				members = append(members, cl)
			case n < 4 && len(members) > 0:
				i := r.IntN(len(members))
				members[i].gone()
				members = append(members[:i], members[i+1:]...)
			case n < 8:
				for range r.IntN(30) {
					pub.send(fmt.Sprint("jobs/", r.IntN(3)), fmt.Sprint(sent), 1)
					sent++
				}
			default:
				for _, m := range members {
					m.acknowledge(seen)
				}
			}
		}
		last, _ := c.nodes[1].connect(mqtt.V5, "last")
		last.join("$share/g/jobs/#", 1, seen)
		members = append(members, last)
		testutil.Eventually(t, "every message is acknowledged", func() bool {
			for _, m := range members {
				m.acknowledge(seen)
			}
			return len(seen) >= sent
		})
		for payload, times := range seen {
			if times != 1 {
				t.Errorf("message %s was acknowledged %d times", payload, times)
			}
		}
	})
}

// When a node crashes, the messages that its members had not acknowledged go to other members. No
// QoS 2 message is duplicated, and a QoS 2 delivery that has started stays with its session.
func TestClusterSharedNodeCrash(t *testing.T) {
	for qos := byte(1); qos <= 2; qos++ {
		testutil.Simulate(t, fmt.Sprint("QoS ", qos), func(t *testing.T) {
			c := newCluster(t, 2)
			pub, _ := c.nodes[0].connect(mqtt.V5, "pub")
			stays, _ := c.nodes[0].connect(mqtt.V5, "stays", keep)
			stays.subscribe("$share/g/jobs/#", qos)
			dies, _ := c.nodes[1].connect(mqtt.V5, "dies", keep, func(p *mqtt.Connect) { p.ReceiveMaximum = 10 })
			dies.subscribe("$share/g/jobs/#", qos)
			// SUBACK does not wait for this, so the first node could dispatch every message.
			testutil.Eventually(t, "the second node holds a part of the group", func() bool {
				part, err := c.nodes[1].Share("$share/g/jobs/#", 0)
				return err == nil && part != nil && part.Mine != 0
			})
			seen, lost := map[string]int{}, map[string]int{}
			const n = 200
			for i := range n {
				pub.send("jobs/x", fmt.Sprint(i), qos)
			}
			testutil.Eventually(t, "members on both nodes receive messages",
				func() bool { return len(dies.got) == 10 && len(stays.got) > 0 })
			c.nodes[1].kill()
			for len(dies.got) > 0 {
				if r := <-dies.got; r.h.Type == mqtt.PUBLISH {
					var p mqtt.Publish
					if err := p.Decode(mqtt.V5, r.h.Flags, r.body); err != nil {
						t.Fatal(err)
					}
					lost[string(p.Payload)]++
				}
			}
			if qos == 2 {
				dies, _ = c.nodes[0].connect(mqtt.V5, "dies", keep)
			}
			testutil.Eventually(t, "every message arrives", func() bool {
				stays.acknowledge(seen)
				if qos == 2 {
					dies.acknowledge(seen)
				}
				return len(seen) == n
			})
			for payload, times := range seen {
				if times != 1 {
					t.Errorf("message %s arrived %d times", payload, times)
				}
			}
			if len(lost) != 10 {
				t.Errorf("the crashed node had sent %d messages, want 10", len(lost))
			}
		})
	}
}

// No message is lost while nodes crash and members join, unsubscribe and disconnect without
// acknowledging.
func TestClusterSharedNoneLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		r := rand.New(rand.NewPCG(testutil.Seed(t), 0))
		const processes, filter = 4, "$share/g/jobs/#"
		c := newCluster(t, processes)
		alive := processes
		pub, _ := c.nodes[0].connect(mqtt.V5, "pub")
		anchor, _ := c.nodes[0].connect(mqtt.V5, "anchor", keep)
		anchor.subscribe(filter, 1)
		anchor.gone()
		seen, sent := map[string]int{}, 0
		var members []*client
		for step := range 200 {
			if step%5 == 0 {
				raceWithTick()
			}
			switch n := r.IntN(100); {
			case n < 2 && alive > 2:
				// kill the last nodes first, because the publisher is connected to the first node
				alive--
				c.nodes[alive].kill()
				members = slices.DeleteFunc(members, func(m *client) bool { return m.b == c.nodes[alive].broker })
			case n < 20 && len(members) < 8:
				cl, _ := c.nodes[r.IntN(alive)].connect(mqtt.V5, fmt.Sprint("m", step),
					func(p *mqtt.Connect) { p.ReceiveMaximum = uint16(1 + r.IntN(20)) })
				cl.join(filter, 1, seen)
				members = append(members, cl)
			case n < 40 && len(members) > 0:
				i := r.IntN(len(members))
				if n < 30 {
					members[i].packet(&mqtt.Unsubscribe{PacketID: 9, Filters: [][]byte{[]byte(filter)}})
				}
				members[i].gone()
				members = slices.Delete(members, i, i+1)
			case n < 80:
				for range r.IntN(20) {
					pub.send(fmt.Sprint("jobs/", r.IntN(3)), fmt.Sprint(sent), 1)
					sent++
				}
			default:
				for _, m := range members {
					m.acknowledge(seen)
				}
			}
		}
		last, _ := c.nodes[1].connect(mqtt.V5, "last")
		last.join(filter, 1, seen)
		members = append(members, last)
		testutil.Eventually(t, "every message is acknowledged", func() bool {
			for _, m := range members {
				m.acknowledge(seen)
			}
			return len(seen) >= sent
		})
	})
}

// A node that was declared dead keeps dispatching until it reads its fence. It must not give those
// messages back to the group afterwards, because another node has delivered them by then.
func TestClusterSharedNodePaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const group, n = "$share/g/jobs/#", 64
		c := newCluster(t, 2)
		pub, _ := c.nodes[0].connect(mqtt.V5, "pub")
		stays, _ := c.nodes[0].connect(mqtt.V5, "stays", keep)
		stays.subscribe(group, 2)
		paused, _ := c.nodes[1].connect(mqtt.V5, "paused", keep)
		paused.subscribe(group, 2)
		shareOf := func(node int) *store.Share {
			sh, err := c.nodes[node].Share(group, 0)
			testutil.Must(t, err)
			return sh
		}
		testutil.Eventually(t, "the second node holds units", func() bool { return shareOf(1).Mine != 0 })
		seen := map[string]int{}
		publish := func(from, to int) {
			for i := from; i < to; i++ {
				pub.send("jobs/x", fmt.Sprint(i), 2)
			}
			testutil.Eventually(t, "the group has finished every message", func() bool {
				stays.acknowledge(seen)
				return len(seen) == to && len(shareOf(0).QoS2Started) == 0
			})
		}

		c.nodes[1].setPaused(true)
		publish(0, n)
		c.nodes[1].setPaused(false)
		testutil.Eventually(t, "the second node has left the group", func() bool { return len(c.nodes[1].m.groups.States()) == 0 })
		publish(n, 2*n)
		for payload, times := range seen {
			if times != 1 {
				t.Errorf("message %s arrived %d times", payload, times)
			}
		}
	})
}
