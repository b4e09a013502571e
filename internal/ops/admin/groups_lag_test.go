package admin_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func (n waitingNode) sampleGroups(samples int) {
	for range samples {
		time.Sleep(admin.RecordInterval)
		n.Cluster().RecordGroups(time.Now())
	}
}

// leave subscribes a client with a persistent session, and disconnects it.
func (n waitingNode) leave(id string, filters ...string) {
	c := n.Connect(id)
	c.TrySubscribe(1, filters...)
	c.Disconnect()
	n.AwaitEnd(id)
}

func (n waitingNode) wantLags(want string) {
	n.t.Helper()
	all, _, err := n.Cluster().Groups(n.t.Context(), admin.AllNodes)
	testutil.Must(n.t, err)
	var got []string
	for _, g := range all {
		got = append(got, fmt.Sprint(g.Lag, map[bool]string{true: "+"}[g.LagIncomplete]))
	}
	if fmt.Sprint(got) != want {
		n.t.Errorf("the lags are %v, want %s", got, want)
	}
}

func TestOnlyAGrowingBacklogIsAProblem(t *testing.T) {
	withWaitingNode(t, admintest.Options{}, func(t *testing.T, n waitingNode) {
		n.leave("idle", "$share/idle/nothing")
		worker := n.Connect("worker", receiveMaximumOne)
		worker.Subscribe("$share/g/jobs", 1)
		n.publish("jobs", 10)
		for range 3 {
			n.sampleGroups(1)
			acknowledge(worker, 1)
		}
		worker.Disconnect()
		n.publish("other", 10)
		n.sampleGroups(10)
		n.wantLags("[7 0]")
		n.want()

		// A worker that connects only between the samples keeps the problem away.
		for range 6 {
			time.Sleep(time.Second)
			n.publish("jobs", 2)
			worker = n.Connect("worker", receiveMaximumOne)
			acknowledge(worker, 1)
			worker.Disconnect()
			n.sampleGroups(1)
			n.want()
		}
		n.sampleGroups(3)
		n.want(`GroupUnattended /groups group "\$share/g/jobs" has no connected member, and its backlog has grown to 13 messages$`)

		// This is what the hint recommends.
		n.Connect("worker", func(p *mqtt.Connect) { p.CleanStart = true })
		n.want()
	})
}

func TestMetricsAndProblemsOfManyGroups(t *testing.T) {
	withWaitingNode(t, admintest.Options{}, func(t *testing.T, n waitingNode) {
		busy := n.Connect("busy", receiveMaximumOne)
		for i := range metrics.MaxGroups + 20 {
			busy.Subscribe(fmt.Sprintf("$share/a%d/quiet", i), 1)
		}
		busy.Subscribe("$share/busy/many", 1)
		n.leave("dead", "$share/v/few", "$share/w/few", "$share/x/few", "$share/y/few", "$share/z/some")
		n.publish("many", 30)
		busy.ExpectMessage("many", "x", 1)
		n.publish("some", 2)
		n.publish("few", 1)
		n.sampleGroups(4)

		got := n.Cluster().GroupStats()
		var first []string
		for _, g := range got[:7] {
			first = append(first, fmt.Sprint(g.ShareName, ":", g.Connected, ":", g.Lag))
		}
		if len(got) != metrics.MaxGroups || fmt.Sprint(first) != "[z:0:2 v:0:1 w:0:1 x:0:1 y:0:1 busy:1:30 a0:1:0]" {
			t.Errorf("%d groups are exported, beginning with %v", len(got), first)
		}
		n.want(`/z/some.* 2 messages$`, `/v/few`, `/w/few.* 1 message \(and 2 other groups\)`)
	})
}

// slowReads takes the given time to read each message of the topic slow.
type slowReads struct {
	store.Store
	delay *atomic.Int64
}

func (s slowReads) Read(from store.Position, q *store.Query, maxBytes int) ([]store.Record, int64, int64, error) {
	if !q.Match("slow") {
		return s.Store.Read(from, q, maxBytes)
	}
	time.Sleep(time.Duration(s.delay.Load()))
	return s.Store.Read(from, q, 1)
}

func TestAnUnfinishedCountSaysSoAndContinues(t *testing.T) {
	var delay atomic.Int64
	o := admintest.Options{Session: func(o *session.Options) { o.Store = slowReads{o.Store, &delay} }}
	withWaitingNode(t, o, func(t *testing.T, n waitingNode) {
		n.leave("worker", "$share/a/slow", "$share/b/fast")
		n.publish("slow", 30)
		n.publish("fast", 5)
		delay.Store(int64(130 * time.Millisecond))
		n.wantLags("[22+ 5]")
		n.wantLags("[30 5]")

		// A read that hangs does not hold up the answer.
		delay.Store(int64(time.Minute))
		n.publish("slow", 1)
		for range 2 {
			n.wantLags("[30+ 5]")
		}
		delay.Store(0)
		time.Sleep(time.Minute)
		n.wantLags("[31 5]")
	})
}
