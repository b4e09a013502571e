package notes

import (
	"cmp"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const (
	testTopic = "MQTT_SYS_TOPIC"
	testTag   = "TEST"
)

// world is one node's Topic on the brokers a and b, on the fake clock.
type world struct {
	*Topic
	t       *testing.T
	brokers *testkit.ElasticCluster
	a, b    *cluster.Queue

	mu     sync.Mutex
	events []string // the bodies of the notes with testTag, and "lost"
}

// inBothModes runs a test with long polls and with periodic ones.
func inBothModes(t *testing.T, test func(*testing.T, Options)) {
	testutil.Simulate(t, "long polls", func(t *testing.T) { test(t, Options{}) })
	testutil.Simulate(t, "periodic polls", func(t *testing.T) {
		test(t, Options{PollInterval: 250 * time.Millisecond, InUse: func() bool { return true }})
	})
}

func newWorld(t *testing.T, o Options) *world {
	w := &world{t: t, brokers: testkit.StartElasticCluster(t, "a", "b")}
	client, err := remoting.New(remoting.Options{Namesrv: []string{w.brokers.NameServer.Addr()}, Dial: w.brokers.Net.NewHost().Dial})
	testutil.Must(t, err)
	t.Cleanup(client.Close)

	optional := ""
	if o.SkipHistory {
		optional = testTopic
	}
	o.Cluster = cluster.New(cluster.Options{
		Client: client, Log: throttle.New(slog.New(slog.DiscardHandler), time.Second, time.Now), Context: t.Context(),
		Stats: &cluster.Stats{}, Problems: health.NewTracker(nil), Clock: time.Now,
		ProbeTopic: testTopic, OptionalTopic: optional, QueueFailover: 10 * time.Second, RouteInterval: 5 * time.Second,
		QueuesOf: func(string) int32 { return 1 }, NamesReserved: func(map[string]struct{}) {},
	})
	t.Cleanup(o.Cluster.Tasks.Wait)
	testutil.Must(t, o.Cluster.DiscoverBrokers(t.Context()))
	route, err := o.Cluster.FetchTopic(t.Context(), testTopic)
	testutil.Must(t, err)
	w.a, w.b = route.Queues()[0], route.Queues()[1]

	o.Name, o.Skipped = testTopic, new(atomic.Int64)
	o.IDs, err = message.NewIDs(netip.MustParseAddr("127.0.0.1"), 1)
	testutil.Must(t, err)
	w.Topic = New(o)
	w.OnLost(func(*cluster.Queue) { w.record("lost") })
	w.OnNote(testTag, func(n Note) bool {
		w.record(string(n.Body))
		return true
	})
	return w
}

func (w *world) record(event string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events = append(w.events, event)
}

// requireEvents checks the events since its last call.
func (w *world) requireEvents(want string) {
	w.t.Helper()
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	if got := strings.Join(w.events, " "); got != want {
		w.t.Fatalf("the events are %q, want %q", got, want)
	}
	w.events = nil
}

// write stores notes on broker a.
func (w *world) write(bodies ...string) {
	w.t.Helper()
	for _, body := range bodies {
		_, err := w.Write(w.t.Context(), w.a, testTag, []byte(body))
		testutil.Must(w.t, err)
	}
}

// refill replaces the queue on broker a with the messages that it had at the given offsets.
func (w *world) refill(offsets ...int) {
	b := w.brokers.Broker("a")
	b.Mu.Lock()
	defer b.Mu.Unlock()
	var log []testkit.Sent
	for _, offset := range offsets {
		log = append(log, b.Log[testTopic+"/0"][offset])
	}
	b.Log[testTopic+"/0"] = log
}

// count counts the requests with a code from now on. The given brokers deny them.
func (w *world) count(code int32, denying ...string) *atomic.Int64 {
	synctest.Wait()
	n := new(atomic.Int64)
	w.brokers.On(func(b *testkit.ElasticBroker, r *remotingtest.Request) bool {
		if r.Code != code || cmp.Or(r.Fields["topic"], r.Fields["b"]) != testTopic {
			return false
		}
		n.Add(1)
		denied := slices.Contains(denying, b.Name)
		if denied {
			r.Reply(remoting.CodeNoPermission, "no permission", nil, nil)
		}
		return denied
	})
	return n
}

func (w *world) requireCount(what string, n *atomic.Int64, want int64) {
	w.t.Helper()
	synctest.Wait()
	if got := n.Load(); got != want {
		w.t.Fatalf("%d %s, want %d", got, what, want)
	}
}

func pass(d time.Duration) {
	testutil.WaitUntil(time.Now().Add(d))
	synctest.Wait()
}
