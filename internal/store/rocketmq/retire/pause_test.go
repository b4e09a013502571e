//go:build !race || bulk

package retire_test

import (
	"bytes"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// freezable is a node that can be frozen. It then reaches no broker, and its clock stands still
// until it jumps to the present.
type freezable struct {
	*node
	w        *world
	frozenAt atomic.Pointer[time.Time]
	frozen   chan struct{}
}

// startFreezable starts a node, and writes values that pause deletes and values that must stay.
func (w *world) startFreezable() *freezable {
	f := &freezable{w: w, frozen: make(chan struct{})}
	f.node = w.start(fewRoutes, func(o *rocketmq.Options) { o.Monotonic = f.now })
	w.update(f.node, "deleted", "leaves")
	w.update(f.node, "kept", "stays")
	return f
}

func (f *freezable) now() time.Time {
	if at := f.frozenAt.Load(); at != nil {
		return *at
	}
	return time.Now()
}

func isRetainedLog(topic string) bool { return strings.HasPrefix(topic, "MQTT_SYS_RETAINED") }

// freezeAtNextRecord freezes the node at its next write to the retained log, which is not stored.
func (f *freezable) freezeAtNextRecord() {
	freeze := sync.OnceFunc(func() {
		f.frozenAt.Store(new(time.Now()))
		f.host.Unplug()
		close(f.frozen)
	})
	f.w.On(func(_ *broker, r *remotingtest.Request) bool {
		isRecord := isRetainedLog(r.Fields["b"]) && !hasTag(r, "MQTT_SYS_SKIP") && !hasTag(r, "MQTT_SYS_SEAL")
		if isRecord {
			freeze()
		}
		return isRecord
	})
}

// pause keeps the node frozen until values have been deleted and their tombstones are gone, and
// then checks all values. Other nodes run only briefly, so that they leave its work undone.
func (f *freezable) pause() {
	w := f.w
	select {
	case <-f.frozen:
	case <-time.After(settleTime):
		w.t.Fatal("the node has written no record")
	}
	synctest.Wait()
	w.On(nil)

	visit := func(prefix, payload string) *node {
		other := w.start(fewRoutes)
		w.update(other, prefix, payload)
		pass(time.Second)
		testutil.Must(w.t, other.Close())
		return other
	}
	visit("deleted", "")
	pass(settleTime)
	witness := visit("hot", "purges the tombstones")

	// The node can write before it has read what it has missed. Once it has, it may delete a
	// revived value again, so the final state alone proves too little.
	w.On(func(_ *broker, r *remotingtest.Request) bool {
		if n := bytes.Count(r.Body, []byte("leaves")); n > 0 {
			w.t.Errorf("%d deleted values were written to %s after the pause", n, r.Fields["b"])
		}
		return r.Code == testkit.CodePull && isRetainedLog(r.Fields["topic"])
	})
	f.frozenAt.Store(nil)
	f.host.PlugIn()
	pass(20 * time.Second)
	w.On(nil)
	pass(time.Minute)
	w.join(witness.sameDir)
}

func TestFrozenPublishRevivesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a")
		n, done := w.startFreezable(), store.NewWaiter()
		n.freezeAtNextRecord()
		n.Append(&store.Message{Topic: "t/deleted0", Payload: []byte("late"), QoS: 1, Retain: true}, done, 0)
		n.pause()

		if err := done.Wait(); !errors.Is(err, store.ErrUnavailable) || n.Stats().NotRetained.Load() != 1 {
			t.Errorf("the publish completed with %v, want a refusal that is counted", err)
		}
	})
}
