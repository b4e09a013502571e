//go:build !race || bulk

package retire_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retire"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Only the broker that a claim names can tell whether the will was published, so it has to stay
// until the will is marked as sent.
func TestClaimedWillDelaysRetirement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const willID = 1
		w := newWorld(t, "b")
		n := w.start()
		testutil.Must(t, n.publish(store.Message{Topic: "t/a", Payload: []byte("x"), QoS: 1}))
		w.Add("c")

		onC := store.Position{Queue: cluster.QueueName{Topic: "t", Broker: "c"}.Key()}
		for client, claim := range map[string]sessionlog.Claim{
			"on-b":   {At: onB(0), Since: time.Now().UnixMilli()},
			"on-c":   {At: onC, Since: time.Now().UnixMilli()},
			"unsent": {At: onB(0)},
		} {
			will := &store.Will{ID: willID, Topic: "t/will", QoS: 1}
			_, err := n.Connect(&store.Change{Kind: store.Connect, Client: client, Expiry: 1000, Will: will})
			testutil.Must(t, err)
			claimed := store.NewWaiter()
			n.SessionLog().ClaimWill(client, willID, sessionlog.Claim{}, claim, claimed)
			testutil.Must(t, claimed.Wait())
		}

		w.reach(n, "b", "c", retire.Writable)
		w.SetDrained("b", true)
		if got := w.reach(n, "b", "", retire.Waiting).Waiters; len(got) != 1 || got[0].Name != "on-b" {
			t.Errorf("waiters: %+v, want only on-b", got)
		}

		sent := store.NewWaiter()
		n.SessionLog().WillSent("on-b", willID, sent)
		testutil.Must(t, sent.Wait())
		w.reach(n, "b", "", retire.Safe)
	})
}
