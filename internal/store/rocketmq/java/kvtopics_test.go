package java_test

import (
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// First-level topics are tailed for as long as the name servers list them. Unusable names are
// ignored with a single warning, and nothing changes while the list cannot be read.
func TestListedFirstTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		p.ServeStoredMessages()
		out := &testutil.LogBuffer{}
		client, err := remoting.New(testkit.ClientOptions(t, p.Server.Addr()))
		testutil.Must(t, err)
		t.Cleanup(client.Close)
		s, err := rocketmq.Open(rocketmq.Options{
			Client: client, Logger: slog.New(slog.NewTextHandler(out, nil)), Dir: t.TempDir(), RouteInterval: time.Millisecond,
			MaxFirstTopics: 1,
			Java:           java.Settings{Dispatch: java.Never, ConsumeListed: true},
		})
		testutil.Must(t, err)
		t.Cleanup(func() { testutil.Must(t, s.Close()) })
		const askKV = 101
		read := func() {
			t.Helper()
			from := p.RequestCount[askKV].Load()
			testutil.Eventually(t, "the list is read", func() bool { return p.RequestCount[askKV].Load() > from+2 })
		}
		list := func(value string) {
			t.Helper()
			p.SetKV("LMQ", "ALL_FIRST_TOPICS", value)
			read()
		}
		want := func(step string, names ...string) {
			t.Helper()
			testutil.Eventually(t, step, func() bool { return slices.Equal(s.Java().Watched(), names) })
		}
		read()
		want("no topic is tailed without a list")
		list("a,b")
		want("the listed topics are tailed", "a", "b")
		if all := s.Java().TopicsOf("#"); !slices.Contains(all, "a") || !slices.Contains(all, "b") {
			t.Errorf("# covers %v", all)
		}
		list("b, c,%bad,broker-a,MQTT_SYS_X,d/e,,b,x,n%y")
		want("the changed list is applied", "b", "c", "n%y", "x")
		read()
		if n := out.Count("ignoring some first-level topics"); n != 1 {
			t.Errorf("%d warnings", n)
		}
		p.On(func(r *remotingtest.Request) bool {
			if r.Code != askKV {
				return false
			}
			r.Reply(1, "name server not ready", nil, nil)
			return true
		})
		read()
		want("the previous list is kept after an error", "b", "c", "n%y", "x")
		if n := out.Count("failed to read the list"); n != 1 {
			t.Errorf("%d warnings", n)
		}
		p.On(func(*remotingtest.Request) bool { return false })
		p.SetKV("LMQ", "ALL_FIRST_TOPICS", "")
		want("no topic is tailed after the list is deleted")
	})
}
