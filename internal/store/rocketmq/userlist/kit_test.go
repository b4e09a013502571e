package userlist_test

import (
	"cmp"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	topic = "MQTT_SYS_USERS"
	queue = topic + "/0"
)

// world is a RocketMQ cluster with the brokers a and b, on the fake clock.
type world struct {
	*testkit.ElasticCluster
	t *testing.T
}

func simulate(t *testing.T, test func(t *testing.T, w *world)) {
	synctest.Test(t, func(t *testing.T) { test(t, &world{testkit.StartElasticCluster(t, "a", "b"), t}) })
}

type node struct {
	*users.List
	t       *testing.T
	store   *rocketmq.Store
	host    *memnet.Host
	journal string
}

// start starts a node, with an empty list unless a journal is given.
func (w *world) start(journal string) *node {
	w.t.Helper()
	n := &node{t: w.t, host: w.Net.NewHost(), journal: cmp.Or(journal, filepath.Join(w.t.TempDir(), users.FileName))}
	client, err := remoting.New(remoting.Options{Namesrv: []string{w.NameServer.Addr()}, Dial: n.host.Dial, BackoffMax: cluster.MaxBackoff})
	testutil.Must(w.t, err)
	w.t.Cleanup(client.Close)
	n.List, err = users.Open(users.Options{Path: n.journal})
	testutil.Must(w.t, err)
	o := rocketmq.Options{Client: client, Logger: slog.New(slog.DiscardHandler), Dir: w.t.TempDir(), Users: n.List}
	o.RouteInterval, o.Memory.SessionView = time.Second, 4<<20
	n.store, err = rocketmq.Open(o)
	testutil.Must(w.t, err)
	n.Join(n.store.Users())
	w.t.Cleanup(n.stop)
	return n
}

func (n *node) stop() {
	n.host.Unplug()
	_ = n.store.CloseWithin(0)
	testutil.Must(n.t, n.Close())
}

func (n *node) trySet(name string) error {
	_, err := n.Set(n.t.Context(), []users.Change{{Name: name}})
	return err
}

func (n *node) set(names ...string) {
	n.t.Helper()
	for _, name := range names {
		testutil.Must(n.t, n.trySet(name))
	}
}

func (n *node) revoke(name string) {
	n.t.Helper()
	if found, err := n.Delete(n.t.Context(), []string{name}); err != nil || !found[0] {
		n.t.Fatalf("delete %s: %v, %v", name, found, err)
	}
}

func (n *node) requireUsers(want ...string) {
	n.t.Helper()
	var got []string
	page, _ := n.Page("", "", 100)
	for _, u := range page {
		got = append(got, u.Name)
	}
	if !n.Ready() || !slices.Equal(got, want) {
		n.t.Fatalf("the users are %q (ready: %t), want %q", got, n.Ready(), want)
	}
}

func (n *node) requireProblems(want ...string) {
	n.t.Helper()
	got := n.store.Users().Problems.List(health.Users)
	if !slices.EqualFunc(got, want, func(p health.Problem, name string) bool { return p.Name == name }) {
		n.t.Fatalf("the problems are %v, want %q", got, want)
	}
}

// intercept handles the requests with a code for the topic of the users, on the given brokers.
func (w *world) intercept(code int32, handle func(*remotingtest.Request), brokers ...string) {
	w.On(func(b *testkit.ElasticBroker, r *remotingtest.Request) bool {
		matches := r.Code == code && cmp.Or(r.Fields["topic"], r.Fields["b"]) == topic && slices.Contains(brokers, b.Name)
		if matches {
			handle(r)
		}
		return matches
	})
}

func (w *world) heal() { w.intercept(0, nil) }

func deny(r *remotingtest.Request) { r.Reply(16, "no permission", nil, nil) }

func ignore(*remotingtest.Request) {}

// edit replaces a broker's copy.
func (w *world) edit(broker string, f func([]testkit.Sent) []testkit.Sent) {
	b := w.Broker(broker)
	b.Mu.Lock()
	defer b.Mu.Unlock()
	b.Log[queue] = f(slices.Clone(b.Log[queue]))
}

func (w *world) countNotes(broker string) (n int) {
	w.edit(broker, func(log []testkit.Sent) []testkit.Sent { n = len(log); return log })
	return n
}

func pass(d time.Duration) { testutil.WaitUntil(time.Now().Add(d)) }
