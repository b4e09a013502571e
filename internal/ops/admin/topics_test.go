package admin_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/topictree"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// appendAll stores n messages, and waits until the router has seen them.
func appendAll(t *testing.T, n *admintest.Node, count int, message func(i int) store.Message) {
	t.Helper()
	for i := range count {
		m := message(i)
		m.QoS = 1
		n.Store().Append(&m, nil, 0)
	}
	// the second message is acknowledged after the batch of the first has been delivered
	for range 2 {
		_, err := n.Admin().Publish(t.Context(), &admin.Message{Topic: "barrier", QoS: 1})
		testutil.Must(t, err)
	}
}

// The tree counts every message at every QoS, without a subscriber.
func TestTreeSeesEveryMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		c := n.Connect("dev-1")
		for i := range 30 {
			c.Publish("fleet/7/temp", fmt.Sprint(i), byte(i%3))
		}
		c.Publish("fleet/camera", strings.Repeat("é", 2000), 0)
		c.Ping()
		testutil.Eventually(t, "all messages are counted", func() bool {
			b, err := n.Admin().Branches(admin.BranchQuery{Prefix: "fleet/", Limit: 10})
			return err == nil && b[0].Totals.Messages == 31 && b[0].Children[0].Below == 1 && b[0].Children[1].Topic != nil
		})
		if top, _, err := n.Cluster().TopTopics(t.Context(), admin.ThisNode, false, 1); err != nil || top[0].Topic != "fleet/7/temp" {
			t.Errorf("by messages: %+v", top)
		}
		if top, _, err := n.Cluster().TopTopics(t.Context(), admin.ThisNode, true, 1); err != nil || top[0].Topic != "fleet/camera" {
			t.Errorf("by bytes: %+v", top)
		}
		// The QoS 0 message is not in the log, so only the beginning in the tree is left.
		w, err := n.Admin().Messages("fleet/camera")
		if err != nil || len(w.Messages) != 1 || !w.Messages[0].Truncated || w.Messages[0].ID != "" || w.Messages[0].Encoding != "text" {
			t.Errorf("%+v, %v", w, err)
		}
		_, err = n.Admin().Branches(admin.BranchQuery{Prefix: "fleet"})
		mustFail(t, err, admin.Invalid)
	})
}

// A tree that has seen no messages, as after a restart, gets the retained ones from the store.
func TestTreeLoadsRetainedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{Admin: func(o *admin.Options) { o.Topics = topictree.Attach(router.New(), 1) }})
		c := n.Connect("dev-1")
		c.PublishRetained("homeassistant/sensor/a/config", "{}", 1)
		c.PublishRetained("$aws/things/a", "shadow", 1)
		c.Publish("not/retained", "x", 1)
		testutil.Eventually(t, "the retained messages are in the tree",
			func() bool { return n.Admin().SearchTopics("", "", 10).Total == 2 })
		got := n.Admin().Topic("$aws/things/a")
		if !got.Retained || got.Messages != 0 || *got.Last.Payload != "shadow" || time.Since(*got.Last.Time).Abs() > time.Hour {
			t.Errorf("%+v", got)
		}
	})
}

// Paging backward returns every message once, whether the matches are dense, sparse or large.
func TestLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		var want []string
		appendAll(t, n, 6000, func(i int) store.Message {
			if i >= 1200 && i%1500 != 0 {
				return store.Message{Topic: "other"}
			}
			want = append(want, fmt.Sprint(i))
			payload := fmt.Append(nil, i)
			if i > 600 && i < 625 {
				payload = append(payload, strings.Repeat(" ", 200_000)...)
			}
			return store.Message{Topic: "a", Payload: payload}
		})
		w, err := n.Admin().Messages("a")
		testutil.Must(t, err)
		all := w.Messages
		for before := w.Older; before != ""; {
			page, err := n.Admin().Logged("a", before, 70)
			testutil.Must(t, err)
			all, before = append(all, page.Messages...), page.Next
		}
		var got []string
		for _, m := range slices.Backward(all) {
			got = append(got, strings.TrimSpace(*m.Payload))
			if m.Time == nil || time.Since(*m.Time).Abs() > time.Hour {
				t.Fatalf("the time of %+v is wrong", m)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %d messages, want %d", len(got), len(want))
		}
		for _, cursor := range []string{"!", "AA", "AQE", "AAEAAQ", "_____________w"} {
			_, err := n.Admin().Logged("a", cursor, 1)
			mustFail(t, err, admin.Invalid)
		}
	})
}

// A cut payload is marked, and can be downloaded whole from the log, a watch or the retained store.
func TestPayloadsAndProperties(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		c, long := n.Connect("dev-1"), "x"+strings.Repeat("€", 3000)
		_, err := n.Admin().Messages("a")
		testutil.Must(t, err)
		for qos := range byte(2) {
			p := c.Message("a", long, qos)
			p.Retain, p.ContentType, p.CorrelationData = true, []byte("text/plain"), []byte{0}
			p.User = []mqtt.UserProperty{{Key: []byte("k"), Value: []byte("1")}, {Key: []byte("k"), Value: []byte("2")}}
			c.PublishPacket(p)
		}
		appendAll(t, n, 0, nil)
		w, err := n.Admin().Messages("a")
		testutil.Must(t, err)
		retained, err := n.Admin().Retained("a", "", 1)
		if err != nil || len(w.Messages) != 2 || len(retained.Messages) != 1 {
			t.Fatalf("%+v, %+v, %v", w, retained, err)
		}
		for _, m := range append(w.Messages, retained.Messages...) {
			if p := m.Properties; !m.Truncated || !strings.HasPrefix(long, *m.Payload) || m.Time == nil || p.ContentType != "text/plain" ||
				p.CorrelationData != "00" || len(p.User) != 2 {
				t.Errorf("%s: %+v", m.ID, p)
			}
			if whole, err := n.Admin().Payload(t.Context(), "a", m.ID); err != nil || string(whole) != long {
				t.Errorf("%s: %d bytes, %v", m.ID, len(whole), err)
			}
			_, err := n.Admin().Payload(t.Context(), "b", m.ID)
			mustFail(t, err, admin.NotFound)
		}
		for _, id := range []string{"", "log-0-0", "log-0--5", "log-7-1", "log-0-999999", "live-999"} {
			_, err := n.Admin().Payload(t.Context(), "a", id)
			mustFail(t, err, admin.NotFound)
		}
	})
}

// Retained messages are paged exactly, and any number of them can be cleared.
func TestClearLargeBranch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		count := testutil.Size(t, 2500, 120_000)
		appendAll(t, n, count, func(i int) store.Message {
			return store.Message{Topic: fmt.Sprint("a/", i), Payload: []byte("on"), Retain: true}
		})
		listed := 0
		for after, more := "", true; more; more = after != "" {
			page, err := n.Admin().Retained("a/#", after, 700)
			if err != nil || len(page.Messages) != min(700, count-listed) {
				t.Fatalf("after %d messages: %v", listed, err)
			}
			listed, after = listed+len(page.Messages), page.Next
		}
		if cleared, err := n.Admin().ClearRetained(t.Context(), "a/#", listed); err != nil || cleared != count {
			t.Fatalf("cleared %d: %v", cleared, err)
		}
		testutil.Eventually(t, "the branch is gone", func() bool {
			left, err := n.Admin().CountRetained("a/#")
			return err == nil && left == 0 && n.Admin().SearchTopics("a/", "", 1).Total == 0
		})
	})
}
