package retire_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retire"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// world is a cluster of complete stores, together with what they have acknowledged.
type world struct {
	*testkit.ElasticCluster
	t *testing.T

	ackedMu  sync.Mutex
	sessions []string
	retained map[string]string // an empty payload is a deletion
}

func newWorld(t *testing.T, brokers ...string) *world {
	return &world{ElasticCluster: testkit.StartElasticCluster(t, brokers...), t: t, retained: map[string]string{}}
}

type node struct {
	*rocketmq.Store
	opts rocketmq.Options
	host *memnet.Host
	log  testutil.LogBuffer
}

// start starts a node with an empty data directory, unless an option says otherwise.
func (w *world) start(options ...func(*rocketmq.Options)) *node {
	w.t.Helper()
	n := &node{host: w.Net.NewHost()}
	client, err := remoting.New(remoting.Options{Namesrv: []string{w.NameServer.Addr()}, Dial: n.host.Dial})
	testutil.Must(w.t, err)
	w.t.Cleanup(client.Close)
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	log := slog.New(slog.NewTextHandler(&n.log, nil))
	n.opts = rocketmq.Options{
		Client: client, Logger: log, Problems: health.NewTracker(log), Dir: w.t.TempDir(), Context: ctx,
		Retained: &retain.Limits{}, RouteInterval: 500 * time.Millisecond, TopicQueues: 1,
	}
	n.opts.Memory.SessionView, n.opts.Memory.RetainedView = 4<<20, 4<<20
	for _, set := range options {
		set(&n.opts)
	}
	n.Store, err = rocketmq.Open(n.opts)
	testutil.Must(w.t, err)
	w.t.Cleanup(func() {
		if w.t.Failed() {
			w.t.Log(n.log.String())
		}
		n.crash()
	})
	return n
}

func (n *node) sameDir(o *rocketmq.Options) { o.Dir = n.opts.Dir }

func (n *node) crash() {
	n.host.Unplug()
	_ = n.CloseWithin(0)
}

func (n *node) change(c store.Change) error {
	done := store.NewWaiter()
	n.Change(&c, done, 0)
	return done.Wait()
}

func (n *node) publish(m store.Message) error {
	done := store.NewWaiter()
	n.Append(&m, done, 0)
	return done.Wait()
}

// subscribe leaves an offline session with one subscription.
func (n *node) subscribe(client, filter string, inflight ...store.Inflight) error {
	start, err := n.Watch(filter)
	if err != nil {
		return err
	}
	if _, err := n.Connect(&store.Change{Kind: store.Connect, Client: client, Clean: true, Expiry: math.MaxUint32}); err != nil {
		return err
	}
	sub := store.Subscription{Filter: filter, QoS: 1, Start: start, Since: time.Now().UnixMilli()}
	return cmp.Or(n.change(store.Change{Kind: store.Subscribe, Client: client, Subscription: sub}),
		n.change(store.Change{Kind: store.Detach, Client: client, Expiry: math.MaxUint32, Cursor: start, Inflight: inflight}))
}

func (w *world) retain(n *node, name, payload string) error {
	err := n.publish(store.Message{Topic: name, Payload: []byte(payload), QoS: 1, Retain: true})
	w.ackedMu.Lock()
	defer w.ackedMu.Unlock()
	if err == nil {
		w.retained[name] = payload
	}
	return err
}

// work stores a session and a retained message.
func (w *world) work(n *node, id string) error {
	if err := cmp.Or(w.retain(n, "t/"+id, id), n.subscribe(id, "t/idle")); err != nil {
		return err
	}
	w.ackedMu.Lock()
	defer w.ackedMu.Unlock()
	w.sessions = append(w.sessions, id)
	return nil
}

// fill does enough work to reach every queue.
func (w *world) fill(n *node, prefix string) {
	w.t.Helper()
	for i := range 8 {
		testutil.Must(w.t, w.work(n, fmt.Sprint(prefix, i)))
	}
}

// eventually polls slowly, because a poll sends many requests.
func (w *world) eventually(check func() error) {
	w.t.Helper()
	for start, err := time.Now(), check(); err != nil; err = check() {
		if time.Since(start) > 2*time.Minute {
			w.t.Fatal(err)
		}
		pass(time.Second)
	}
}

func pass(d time.Duration) { testutil.WaitUntil(time.Now().Add(d)) }

// reach repeats the command until it reports a state.
func (w *world) reach(n *node, from, to string, state retire.State) (status retire.Status) {
	w.t.Helper()
	w.eventually(func() (err error) {
		status, err = n.Retire(w.t.Context(), retire.Request{Broker: from, To: to})
		if status.State == retire.Safe && state != retire.Safe {
			w.t.Fatalf("safe to stop, want %s", state)
		}
		if err == nil && status.State != state {
			err = fmt.Errorf("%+v, want %s", status, state)
		}
		return err
	})
	return status
}

// retire follows the manual.
func (w *world) retire(n *node, from, to string) {
	w.t.Helper()
	w.reach(n, from, to, retire.Writable)
	w.SetDrained(from, true)
	w.reach(n, from, to, retire.Safe)
	synctest.Wait()
	w.Remove(from)
}

// verify checks that a node has everything that was acknowledged.
func (w *world) verify(n *node) error {
	recs, _, err := n.FindRetained("#", "", nil, 1<<20)
	found := map[string]string{}
	for i := range recs {
		found[recs[i].Topic] = string(recs[i].Payload)
	}
	for name, want := range w.retained {
		if found[name] != want {
			return fmt.Errorf("%s retains %q, want %q", name, found[name], want)
		}
	}
	for _, client := range w.sessions {
		if s, err := n.Load(client); s == nil || len(s.Subscriptions) != 1 {
			return errors.Join(fmt.Errorf("the session of %s is %+v", client, s), err)
		}
	}
	return cmp.Or(err, n.SessionLog().CheckComplete())
}

// requireCalm checks that nodes have everything, and have noticed neither an outage nor a loss.
func (w *world) requireCalm(nodes ...*node) {
	w.t.Helper()
	synctest.Wait()
	for _, n := range nodes {
		testutil.Must(w.t, w.verify(n))
		if problems := health.Lines(n.opts.Problems.Public()); len(problems) > 0 {
			w.t.Errorf("problems: %q", problems)
		}
		for line := range strings.Lines(n.log.String()) {
			if !strings.Contains(line, "level=INFO") && !strings.Contains(line, "a drained broker") {
				w.t.Error(line)
			}
		}
	}
}
