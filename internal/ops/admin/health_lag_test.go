package admin_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Lag is a problem while a subscriber's own messages pile up. It is not a problem for a device that
// sleeps on an open connection, or while a subscriber catches up.
func TestLagProblems(t *testing.T) {
	n := admintest.Start(t, admintest.Options{})
	slow, asleep, back := n.Connect("slow", receiveMaximumOne), n.Connect("asleep", receiveMaximumOne), n.Connect("back end")
	slow.TrySubscribe(1, "data")
	asleep.TrySubscribe(1, "command")
	back.Publish("command", "1", 1)
	back.Publish("command", "2", 1)
	at := time.Now()
	// halfMinute takes four samples. Before each one, messages are published and acknowledged.
	halfMinute := func(published, acknowledged int) {
		for range 4 {
			for range published {
				back.Publish("data", "x", 1)
			}
			// the earlier messages have been routed once this one is stored
			back.Publish("other", "", 1)
			for range acknowledged {
				slow.Acknowledge(mqtttest.Await[mqtt.Publish](slow))
			}
			at = at.Add(admin.RecordInterval)
			n.History.RecordLag(n.Sessions, at)
		}
	}
	want := func(text ...string) {
		t.Helper()
		var got []string
		testutil.Eventually(t, "the problems are as expected", func() bool {
			got = nil
			for _, p := range n.Admin.Overview().Problems {
				got = append(got, p.Name+" "+p.Link)
			}
			return slices.Equal(got, text)
		}, func() string { return strings.Join(got, "\n") })
	}
	halfMinute(20, 2)
	want("GrowingLag /client?id=slow")
	halfMinute(0, 10)
	want()
	testutil.Eventually(t, "the next message is sent", func() bool {
		s, _ := n.Sessions.Client("slow").State()
		return s.Sent == 4*(2+10)+1
	})
	halfMinute(0, 0)
	want("SubscriberStalled /client?id=slow")
	testutil.Must(t, slow.Close())
	want()
}
