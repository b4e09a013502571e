package channel_test

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const topic = "MQTT_SYS_NODES"

// world is a RocketMQ cluster on the fake clock.
type world struct {
	*testkit.ElasticCluster
	t *testing.T
}

// newWorld starts the brokers a and b, which do not have the topic yet.
func newWorld(t *testing.T) world {
	w := world{testkit.StartElasticCluster(t, "a", "b"), t}
	delete(w.Broker("a").Topics, topic)
	delete(w.Broker("b").Topics, topic)
	return w
}

// intercept sets a hook for the requests about the topic, and counts the ones that it handles.
func (w world) intercept(hook func(broker string, r *remotingtest.Request) bool) *atomic.Int64 {
	n := new(atomic.Int64)
	w.On(func(b *testkit.ElasticBroker, r *remotingtest.Request) bool {
		handled := isAboutTopic(r) && hook(b.Name, r)
		if handled {
			n.Add(1)
		}
		return handled
	})
	return n
}

// deny makes one broker refuse one kind of request about the topic.
func (w world) deny(broker string, code int32) {
	w.intercept(func(name string, r *remotingtest.Request) bool {
		refused := name == broker && r.Code == code
		if refused {
			r.Reply(remoting.CodeNoPermission, denied, nil, nil)
		}
		return refused
	})
}

func isAboutTopic(r *remotingtest.Request) bool {
	return cmp.Or(r.Fields["topic"], r.Fields["b"]) == topic
}

func (w world) requireStored(broker, want string) {
	w.t.Helper()
	b := w.Broker(broker)
	b.Mu.Lock()
	defer b.Mu.Unlock()
	if got := testkit.Payloads(b.Log[topic+"/0"]); got != want {
		w.t.Fatalf("broker %s has %q, want %q", broker, got, want)
	}
}

// node is a store that listens to its channel.
type node struct {
	store.Channel
	t        *testing.T
	store    *rocketmq.Store
	client   *remoting.Client
	problems *health.Tracker

	frames, warnings recorder
}

func (w world) start() *node {
	return startNode(w.t, remoting.Options{Namesrv: []string{w.NameServer.Addr()}, Dial: w.Net.NewHost().Dial})
}

func startNode(t *testing.T, o remoting.Options) *node {
	n := &node{t: t}
	log := slog.New(slog.NewTextHandler(&n.warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
	n.problems = health.NewTracker(log)
	o.QuietTopic, o.BackoffMax = topic, cluster.MaxBackoff
	o.Refused = func(e *remoting.ResponseError) { cluster.ObserveError(n.problems, e) }

	var err error
	n.client, err = remoting.New(o)
	testutil.Must(t, err)
	t.Cleanup(n.client.Close)
	n.store, err = rocketmq.Open(rocketmq.Options{Client: n.client, Logger: log, Problems: n.problems, Dir: t.TempDir()})
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, n.store.Close()) })

	n.Channel = n.store.Channel()
	n.Listen(func(frame []byte) bool {
		_, _ = n.frames.Write(frame)
		return string(frame) != "malformed"
	})
	testutil.Settle(t)
	n.warnings.take() // The fake brokers do not reveal their settings.
	return n
}

func (n *node) trySend(frame string) error {
	defer synctest.Wait()
	ctx, cancel := context.WithTimeout(n.t.Context(), 500*time.Millisecond)
	defer cancel()
	return n.Send(ctx, []byte(frame))
}

// send sends each word as a frame.
func (n *node) send(frames string) {
	n.t.Helper()
	for frame := range strings.FieldsSeq(frames) {
		testutil.Must(n.t, n.trySend(frame))
	}
}

// expect checks the frames that have arrived since its last call, in any order.
func (n *node) expect(want string) {
	n.t.Helper()
	frames := n.frames.take()
	slices.Sort(frames)
	if got := strings.Join(frames, " "); got != want {
		n.t.Fatalf("received %.80q, want %.80q", got, want)
	}
}

// recorder keeps each write as a string.
type recorder struct {
	mu  sync.Mutex
	all []string
}

func (r *recorder) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, string(p))
	return len(p), nil
}

func (r *recorder) take() (all []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	all, r.all = r.all, nil
	return all
}

func pass(d time.Duration) {
	testutil.WaitUntil(time.Now().Add(d))
	synctest.Wait()
}
