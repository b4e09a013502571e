package rocketmq

import (
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// banNode is a store with its list of bans.
type banNode struct {
	t     *testing.T
	store *Store
	list  *ban.List
}

func startBanNode(t *testing.T, c *testkit.ElasticCluster) *banNode {
	t.Helper()
	client, err := remoting.New(remoting.Options{Namesrv: []string{c.NameServer.Addr()}, Dial: c.Net.NewHost().Dial})
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	list, err := ban.Open("", time.Now)
	testutil.Must(t, err)
	s, err := Open(Options{Client: client, Logger: slog.New(slog.DiscardHandler), Dir: t.TempDir(), Bans: list})
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, s.Close()) })
	return &banNode{t, s, list}
}

func (n *banNode) ban(client string) {
	n.t.Helper()
	_, err := n.list.Add(ban.Key{Kind: ban.Client, Value: client}, "", "", 0)
	testutil.Must(n.t, err)
	testutil.Must(n.t, n.store.Bans().Share(n.t.Context()))
	synctest.Wait()
}

func (n *banNode) checkBanned(client string) {
	n.t.Helper()
	if n.list.Check(client, "", netip.Addr{}) == nil {
		n.t.Errorf("%s is not banned", client)
	}
}

// A broker acknowledges a ban, and loses it before any node has read it. The connection stays open,
// as it can behind a proxy.
func TestUnreadBanIsWrittenAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := testkit.StartElasticCluster(t, "a")
		n, other := startBanNode(t, c), startBanNode(t, c)
		n.ban("stored")
		other.checkBanned("stored")

		c.On(func(_ *testkit.ElasticBroker, r *remotingtest.Request) bool {
			isBan := r.Code == testkit.CodeSend && strings.Contains(r.Fields["i"], banTag)
			if isBan {
				r.Reply(0, "", map[string]string{"msgId": "x", "queueId": "0", "queueOffset": "99"}, nil)
			}
			return isBan
		})
		n.ban("lost")
		c.On(nil)
		testutil.WaitUntil(time.Now().Add(banInterval + time.Second))
		other.checkBanned("lost")
	})
}

// Behind a proxy, a broker can lose the end of the registry and store other notes at the same
// offsets, while the connection stays open.
func TestReplacedRegistryIsNoticed(t *testing.T) {
	for name, growth := range map[string]int{"same length": 0, "longer": 1} {
		testutil.Simulate(t, name, func(t *testing.T) {
			c, elsewhere := testkit.StartElasticCluster(t, "a"), testkit.StartElasticCluster(t, "a")
			n := startBanNode(t, c)
			selectedQueue(t, n.store, "t/x")
			n.ban("lost")
			startBanNode(t, elsewhere).ban("hidden")

			const queue = "MQTT_SYS_TOPIC/0"
			from, to := elsewhere.Broker("a"), c.Broker("a")
			from.Mu.Lock()
			log := slices.Clone(from.Log[queue])
			from.Mu.Unlock()
			to.Mu.Lock()
			for len(log) < len(to.Log[queue])+growth {
				log = append(log, log[0])
			}
			to.Log[queue] = log
			to.Mu.Unlock()

			testutil.WaitUntil(time.Now().Add(cluster.LongPollTimeout + banInterval + time.Second))
			n.checkBanned("hidden")
			fresh := startBanNode(t, c)
			fresh.checkBanned("lost")
			if !fresh.store.registry.Knows("t") {
				t.Error("the first-level topic was not registered again")
			}
		})
	}
}
