package admin_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

// waitingNode is a node on the fake clock, with a publisher.
type waitingNode struct {
	*admintest.Node
	t    *testing.T
	back *mqtttest.Client
}

func withWaitingNode(t *testing.T, o admintest.Options, test func(*testing.T, waitingNode)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		change := o.Session
		o.Session = func(so *session.Options) {
			so.Limits.ProgressInterval = time.Second
			if change != nil {
				change(so)
			}
		}
		n := admintest.Start(t, o)
		test(t, waitingNode{n, t, n.Connect("back end")})
	})
}

// pass takes the given number of samples, and calls each before every one.
func (n waitingNode) pass(samples int, each func()) {
	for range samples {
		time.Sleep(admin.RecordInterval)
		each()
		n.History().RecordWaits(n.Sessions(), time.Now())
	}
}

func (n waitingNode) publish(topic string, count int) {
	for range count {
		n.back.Publish(topic, "x", 1)
	}
}

// want matches each problem's name, link and text against a regular expression.
func (n waitingNode) want(patterns ...string) {
	n.t.Helper()
	got := n.Overview().Problems
	if !slices.EqualFunc(got, patterns, func(p admin.Problem, pattern string) bool {
		return regexp.MustCompile(pattern).MatchString(p.Name + " " + p.Link + " " + p.Text)
	}) {
		n.t.Fatalf("got %+v, want %q", got, patterns)
	}
}

func acknowledge(c *mqtttest.Client, count int) {
	for range count {
		c.Acknowledge(mqtttest.Await[mqtt.Publish](c))
	}
}

// The name of the problem follows the trend of the backlog.
func TestLagProblems(t *testing.T) {
	withWaitingNode(t, admintest.Options{}, func(t *testing.T, n waitingNode) {
		slow := n.Connect("slow", receiveMaximumOne)
		slow.TrySubscribe(1, "data")
		n.pass(4, func() { n.publish("data", 20); acknowledge(slow, 2) })
		n.want(`GrowingLag /client\?id=slow .*lag has grown`)
		n.pass(4, func() { acknowledge(slow, 10) })
		n.want("MessagesWaiting .*about 50 s for an acknowledgment")
		last := mqtttest.Await[mqtt.Publish](slow)
		n.pass(100, func() { n.publish("other", 1) }) // more than the timeline remembers
		n.want("SubscriberStalled .*about 17 min")
		slow.Acknowledge(last)
		acknowledge(slow, 31)
		n.want()
	})
}

// A subscriber that always has work, but finishes it soon, is no problem. Neither is the age that a
// message reached while its subscriber was offline, or as a retained message.
func TestShortWaitsAreNoProblem(t *testing.T) {
	withWaitingNode(t, admintest.Options{}, func(_ *testing.T, n waitingNode) {
		subscribeAndDisconnect(n.Node, "sleeper")
		n.back.PublishPacket(&mqtt.Publish{Topic: []byte("fleet/7"), Payload: []byte("x"), QoS: 1, PacketID: 1, Retain: true})
		busy := n.Connect("busy", receiveMaximumOne)
		busy.TrySubscribe(1, "data")
		n.publish("data", 2)
		work := func() { n.want(); n.publish("data", 1); acknowledge(busy, 1) }
		n.pass(20, work)
		mqtttest.Await[mqtt.Publish](n.Connect("sleeper"))
		newcomer := n.Connect("newcomer")
		newcomer.TrySubscribe(1, "fleet/#")
		mqtttest.Await[mqtt.Publish](newcomer)
		n.pass(4, work)
		n.pass(1, func() {})
		n.want(`SubscriberStalled .*"newcomer"`, `SubscriberStalled .*"sleeper"`)
	})
}

// Many stalled devices yield few problems, and hide neither a group nor a larger backlog.
func TestWaitsAreSummarized(t *testing.T) {
	withWaitingNode(t, admintest.Options{}, func(t *testing.T, n waitingNode) {
		var all []*mqtttest.Client
		subscribe := func(id, filter string) {
			all = append(all, n.Connect(id, receiveMaximumOne))
			all[len(all)-1].TrySubscribe(1, filter)
		}
		for i := range 10 {
			subscribe(fmt.Sprint("device-", i), "command")
		}
		subscribe("warehouse", "data")
		subscribe("worker-1", "$share/g/data")
		subscribe("worker-2", "$share/g/data")
		n.publish("command", 1)
		n.publish("data", 5)
		for _, c := range all {
			mqtttest.Await[mqtt.Publish](c)
		}
		n.pass(6, func() {})
		n.want(`/groups .*member "worker-`, `"warehouse"`, `"device-0"`, `"device-1".*and 8 other subscribers`, `/groups .*member "worker-`)
		if got := explain(t, n.Node, "command", "device-9"); !strings.Contains(got, `"device-9" is stalled`) {
			t.Errorf("the cause is %q", got)
		}
	})
}

// A client that acknowledges slowly is not called stuck.
func TestExplainSlowClient(t *testing.T) {
	withWaitingNode(t, admintest.Options{}, func(t *testing.T, n waitingNode) {
		slow := n.Connect("7", receiveMaximumOne)
		slow.TrySubscribe(1, "a")
		n.publish("a", 20)
		time.AfterFunc(time.Second/2, func() { acknowledge(slow, 1) })
		if got := explain(t, n.Node, "", "7"); !strings.Contains(got, "it acknowledged 1 in the last") {
			t.Errorf("the cause is %q", got)
		}
	})
}

// hangingLog is a store whose reads do not return until released is closed.
type hangingLog struct {
	store.Store
	released chan struct{}
}

func (l *hangingLog) Read(from store.Position, q *store.Query, maxBytes int) ([]store.Record, int64, int64, error) {
	<-l.released
	return l.Store.Read(from, q, maxBytes)
}

// Slow reads are blamed on the disk, and not on the subscriber.
func TestWaitForDisk(t *testing.T) {
	var log hangingLog
	withWaitingNode(t, admintest.Options{Session: func(o *session.Options) {
		log, o.Store = hangingLog{o.Store, make(chan struct{})}, &log
	}}, func(_ *testing.T, n waitingNode) {
		release := sync.OnceFunc(func() { close(log.released) })
		defer release()
		c, member := n.Connect("c", receiveMaximumOne), n.Connect("member", receiveMaximumOne)
		c.TrySubscribe(1, "data")
		member.TrySubscribe(1, "$share/g/data")
		n.publish("data", 2)
		both := func() { acknowledge(c, 1); acknowledge(member, 1) }
		both()
		n.pass(6, func() {})
		n.want("MessagesWaiting /groups .*the broker's disk", `MessagesWaiting .*"c".*the broker's disk`)
		release()
		both()
		n.want()
	})
}
