package session

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const mixedGroup = "$share/g/+/+"

func mixedRules(t *testing.T) *acl.Rules { return rulesOf(t, "pattern read %u/#") }

func (b *broker) awaitDropped(why drop.Reason, want int64) {
	b.t.Helper()
	testutil.Eventually(b.t, "the drops are counted", func() bool { return b.m.stats.Dropped.Count(why) >= want })
	if got := b.m.stats.Dropped.Count(why); got != want {
		b.t.Errorf("%d drops, want %d: %v", got, want, why)
	}
}

func (b *broker) joinMixed(user string, change ...func(*mqtt.Connect)) *client {
	cl, _ := b.connect(mqtt.V5, user, append(change, as(user))...)
	cl.subscribe(mixedGroup, 1)
	return cl
}

func TestDeclinedMessagesStayForOfflineMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := "worker/" + strings.Repeat("x", 32<<10)
		for _, count := range []int{3, 40} { // 40 such topics exceed what a group sets aside
			b := newBroker(t, ruled(mixedRules(t)), knownUsers)
			b.joinMixed("worker", keep).gone()
			device := b.joinMixed("device")
			pub, _ := b.connect(mqtt.V5, "pub", as("all"))
			pub.send("nobody/1", "m", 1)
			for i := range count {
				pub.send(name, strconv.Itoa(i), 1)
				if i == 0 {
					pub.send("device/1", "m", 1)
				}
			}
			device.wantTopics("device/1")
			b.awaitDropped(drop.NoReader, 1)
			if count == 3 {
				b.restart()
			}
			worker, _ := b.connect(mqtt.V5, "worker", as("worker"), keep)
			for i := range count {
				worker.ack(mqtt.PUBACK, worker.wantPublish(name, strconv.Itoa(i), 1).PacketID)
			}
			worker.nothing()
		}
	})
}

// The store keeps a group's messages if any member, connected or not, may read them.
func TestGroupNeedsWhatItsMembersMayRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, ruled(mixedRules(t)), knownUsers)
		b.joinMixed("worker", keep).gone()
		b.joinMixed("device")
		wants, err := b.m.narrowGroup(mixedGroup)
		testutil.Must(t, err)
		for name, want := range map[string]bool{"worker/1": true, "device/1": true, "nobody/1": false} {
			if got := wants(&store.Record{Topic: name}); got != want {
				t.Errorf("%s is needed: %t, want %t", name, got, want)
			}
		}
	})
}

// Without knownUsers, the offline member might be allowed to read anything.
func TestHowDeclinedMessagesEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, ruled(mixedRules(t)))
		b.joinMixed("worker", keep).gone()
		device := b.joinMixed("device")
		pub, _ := b.connect(mqtt.V5, "pub", as("all"))
		pub.send("later/1", "m", 1)
		pub.send("nobody/1", "m", 1)
		pub.publish("nobody/1", "m", 1, 9, func(p *mqtt.Publish) { p.HasMessageExpiry, p.MessageExpiry = true, 1 })
		pub.wantAck(mqtt.PUBACK, 9, mqtt.Success)
		b.clock.move(2 * time.Second)
		b.awaitDropped(drop.Expired, 1)
		b.m.SetRules(rulesOf(t, "pattern read later/#"))
		device.wantTopics("later/1")
		b.awaitDropped(drop.NoReader, 0)
		_, err := b.m.EndSession(t.Context(), "worker")
		testutil.Must(t, err)
		b.awaitDropped(drop.NoReader, 1)
	})
}

func TestLargeMessageStaysForAnotherMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		b.joinMixed("worker", keep).gone()
		small := b.joinMixed("small", func(p *mqtt.Connect) { p.MaximumPacketSize = 200 })
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t/1", strings.Repeat("x", 300), 1)
		pub.send("t/1", "m", 1)
		small.wantTopics("t/1")
		worker, _ := b.connect(mqtt.V5, "worker", as("worker"), keep)
		worker.wantPublish("t/1", strings.Repeat("x", 300), 1)
	})
}

// Each node has one member, and no two members may read the same topics.
func TestClusterPassesOnDeclinedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 48
		c := newCluster(t, 3)
		var members []*client
		for i, n := range c.nodes {
			n.m.SetRules(mixedRules(t))
			members = append(members, n.joinMixed(fmt.Sprint("u", i), func(p *mqtt.Connect) {
				p.ReceiveMaximum = 5
				if i == 0 {
					keep(p)
				}
			}))
		}
		pub, _ := c.nodes[1].connect(mqtt.V5, "pub", as("all"))
		send := func(user string) (names []string) {
			for i := range count {
				names = append(names, fmt.Sprint(user, "/", i))
				pub.send(names[i], "m", 1)
			}
			return names
		}
		send("nobody")
		for i, m := range members {
			m.wantTopics(send(fmt.Sprint("u", i))...)
		}
		testutil.Eventually(t, "each unreadable message is dropped once", func() bool {
			var dropped int64
			for _, n := range c.nodes {
				dropped += n.m.stats.Dropped.Count(drop.NoReader)
			}
			return dropped == count
		})

		// The messages of an offline member outlast the departure of the nodes that hold them.
		members[0].gone()
		kept := send("u0")
		members[2].wantTopics(send("u2")...)
		members[2].gone()
		back, _ := c.nodes[0].connect(mqtt.V5, "u0", as("u0"), keep)
		back.wantTopics(kept...)
	})
}

// The node to which messages were offered dies before its member has room for them.
func TestClusterTakesBackOffers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		for _, n := range c.nodes {
			n.m.SetRules(mixedRules(t))
		}
		c.nodes[0].joinMixed("worker", keep).gone()
		for i := range 8 { // enough for the node to hold units
			c.nodes[0].joinMixed(fmt.Sprint("device", i))
		}
		c.nodes[1].joinMixed("all").full.Store(true)
		pub, _ := c.nodes[0].connect(mqtt.V5, "pub", as("all"))
		var names []string
		for i := range 96 {
			names = append(names, fmt.Sprint("worker/", i))
			pub.send(names[i], "m", 1)
		}
		testutil.Eventually(t, "messages are on offer", func() bool {
			s, err := c.nodes[1].Share(mixedGroup, 0)
			return err == nil && len(s.Peers) == 1 && len(s.Peers[0].Exchange.Offers) > 0
		})
		c.nodes[1].kill()
		worker, _ := c.nodes[0].connect(mqtt.V5, "worker", as("worker"), keep)
		worker.wantTopics(names...)
	})
}
