//go:build !race || bulk

package retire_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const (
	retainedQueue = "MQTT_SYS_RETAINED/0"
	devices       = 100
	// settleTime covers the 10 minutes in which late records can arrive, and the compaction.
	settleTime = 11 * time.Minute
)

// fewRoutes makes the idle minutes cheaper.
func fewRoutes(o *rocketmq.Options) { o.RouteInterval = 10 * time.Second }

// update sets the values of all devices under a prefix. An empty payload deletes them.
func (w *world) update(n *node, prefix, payload string) {
	var all sync.WaitGroup
	for i := range devices {
		all.Go(func() {
			if err := w.retain(n, fmt.Sprint("t/", prefix, i), payload); err != nil {
				w.t.Error(err)
			}
		})
	}
	all.Wait()
}

// age writes values that stay and values that are deleted, followed by updates. It returns a node
// that was stopped before the deletions.
func (w *world) age(n *node, rounds int) (stopped *node) {
	w.update(n, "cold", "stays")
	w.update(n, "deleted", "leaves")
	stopped = w.start(fewRoutes)
	testutil.Must(w.t, stopped.Close())

	w.update(n, "deleted", "")
	for i := range rounds {
		w.update(n, "hot", fmt.Sprint("update", i))
	}
	return stopped
}

// join checks that a starting node finds all values, and returns how many records it has read.
func (w *world) join(options ...func(*rocketmq.Options)) int64 {
	w.t.Helper()
	n := w.start(options...)
	testutil.Must(w.t, w.verify(n))
	read := n.RetainedStats().Read.Load()
	testutil.Must(w.t, n.Close())
	return read
}

func (w *world) requireQuickJoin(options ...func(*rocketmq.Options)) {
	w.t.Helper()
	if read := w.join(options...); read > 4*devices {
		w.t.Errorf("a starting node has read %d records for %d values", read, 2*devices)
	}
}

// isCopy reports whether the body of a message begins with a rewritten record.
func isCopy(body []byte) bool {
	const flagRewritten = 4
	_, n := binary.Uvarint(body)
	return body[n] == 1 && body[n+1]&flagRewritten != 0
}

// truncate restarts a broker without its retained records from the first matching message on.
func truncate(b *broker, match func(testkit.Sent) bool) {
	b.Server.Stop()
	b.Mu.Lock()
	if log := b.Log[retainedQueue]; slices.ContainsFunc(log, match) {
		b.Log[retainedQueue] = slices.Clone(log[:slices.IndexFunc(log, match)])
	}
	b.Mu.Unlock()
	b.Server.Restart()
}

func loseCopies(b *broker) { truncate(b, func(m testkit.Sent) bool { return isCopy(m.Raw.Body) }) }

// replay appends a copy of a message to the retained message log, as if it had been delayed.
func replay(b *broker, m testkit.Sent) {
	b.Mu.Lock()
	m.At = time.Now().UnixMilli()
	b.Log[retainedQueue] = append(b.Log[retainedQueue], m)
	b.Mu.Unlock()
	b.AnswerPulls()
}

func lastRetained(b *broker) testkit.Sent {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	return b.Log[retainedQueue][len(b.Log[retainedQueue])-1]
}

// withStart runs a test after a compaction.
func withStart(t *testing.T, test func(w *world, running, stopped *node)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a")
		n := w.start(fewRoutes)
		stopped := w.age(n, 10)
		pass(settleTime)
		test(w, n, stopped)
	})
}

func TestStartWithoutProofIsIgnored(t *testing.T) {
	withStart(t, func(w *world, running, stopped *node) {
		b := w.Broker("a")
		announcement := lastRetained(b)
		running.crash()
		loseCopies(b)
		for range 50 {
			replay(b, announcement)
		}
		w.join()
		w.join(stopped.sameDir)
	})
}

func TestTruncationAfterProofKeepsStart(t *testing.T) {
	withStart(t, func(w *world, running, _ *node) {
		testutil.Must(w.t, w.retain(running, "t/last", "truncated"))
		testutil.Must(w.t, w.verify(running))
		before := running.RetainedStats().Read.Load()
		truncate(w.Broker("a"), func(m testkit.Sent) bool { return bytes.HasSuffix(m.Raw.Body, []byte("truncated")) })
		pass(time.Minute)

		if read := running.RetainedStats().Read.Load() - before; read > 4*devices {
			w.t.Errorf("the node has reread %d records", read)
		}
		w.requireQuickJoin()
	})
}

func TestLookupOutlastsMissedLongPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a")
		w.On(func(_ *broker, r *remotingtest.Request) bool {
			hold, _ := strconv.Atoi(r.Fields["suspendTimeoutMillis"])
			return r.Fields["topic"] == "MQTT_SYS_RETAINED" && hold > 0
		})
		n := w.start()
		testutil.Must(t, w.retain(n, "t/a", "new"))
		w.requireCalm(n)
	})
}
