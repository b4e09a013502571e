// Package crash kills the broker with SIGKILL while clients are using it, restarts it on the same
// data directory, and checks that nothing it acknowledged was lost. It tests both the standalone
// broker and a node on RocketMQ, which keeps running during the kills.
//
// A trial has publishers, subscribers and churners (clients that create and end sessions and
// subscriptions). Each client works with raw packets and keeps the state that MQTT requires across
// outages, so QoS 2 is exactly once from end to end. Each also has a model of the messages that the
// broker must deliver to it. Any deviation from the model ends the trial immediately, and the
// failure lists the last packets of the client that observed it.
package crash

import (
	"context"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// trial is one test run. It holds the broker that is killed and restarted, and the state that the
// clients share.
type trial struct {
	b       *broker.Broker
	ctx     context.Context // canceled by the first failure
	fail    context.CancelCauseFunc
	clients sync.WaitGroup
	began   time.Time
	// prefix of the trial's topics and client IDs, unique because trials share a RocketMQ cluster
	level   string
	moments moments
	streams []*stream // indexed by stream.index

	onRocketMQ bool

	epoch atomic.Int64 // odd while the broker is stopping or down
	mu    sync.Mutex
	up    chan struct{} // closed and replaced each time the broker has restarted
}

// newTrial starts a trial and its broker. The given options select the store.
func newTrial(t *testing.T, on broker.Options, set ...string) *trial {
	tr := &trial{began: time.Now(), up: make(chan struct{}), level: "crash-" + strconv.FormatUint(rand.Uint64(), 36)}
	// go test -artifacts keeps the directory
	on.Kind, on.Set, on.Dir = broker.Rocketmqtt, set, t.ArtifactDir()
	tr.b, tr.onRocketMQ = broker.Start(t, on), on.Cluster != nil || on.Namesrv != ""
	tr.ctx, tr.fail = context.WithCancelCause(context.Background())
	t.Cleanup(func() {
		tr.fail(nil)
		tr.clients.Wait()
	})
	return tr
}

// run starts a client in a goroutine. If the client fails, the trial fails.
func (tr *trial) run(client func() error) {
	tr.clients.Go(func() {
		if err := client(); err != nil {
			tr.fail(err)
		}
	})
}

// failed returns the trial's first failure, or nil.
func (tr *trial) failed() error { return context.Cause(tr.ctx) }

// kill and stop take the broker down and restart it on the same data directory.
func (tr *trial) kill() { tr.outage(tr.b.Kill) }
func (tr *trial) stop() { tr.outage(tr.b.Stop) }

func (tr *trial) outage(down func()) {
	tr.epoch.Add(1)
	down()
	tr.b.Start()
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.epoch.Add(1)
	close(tr.up)
	tr.up = make(chan struct{})
}

// stayedUp reports whether the broker has been up continuously since the caller read the given
// epoch. If so, no outage can explain an error.
func (tr *trial) stayedUp(epoch int64) bool { return epoch%2 == 0 && tr.epoch.Load() == epoch }

// nextUp returns a channel that is closed when the broker has recovered from the current outage or,
// if it is up now, from the next outage.
func (tr *trial) nextUp() <-chan struct{} {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.up
}

// awaitUp waits until the broker is up and returns the epoch.
func (tr *trial) awaitUp() (int64, error) {
	for {
		up := tr.nextUp()
		if e := tr.epoch.Load(); e%2 == 0 {
			return e, tr.failed()
		}
		select {
		case <-up:
		case <-tr.ctx.Done():
			return 0, tr.failed()
		}
	}
}
