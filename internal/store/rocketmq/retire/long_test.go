//go:build long

package retire_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Nobody repeats the command after its node has crashed, and then the old broker is lost.
func TestOtherNodesFinishTheMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b")
		n, other := w.start(), w.start()
		w.fill(n, "c")
		w.On(func(_ *broker, r *remotingtest.Request) bool {
			return strings.Contains(r.Fields["b"], "MOVED") && isStep(r) && !hasTag(r, "SKIP")
		})
		w.reach(n, "b", "a", retire.Moving)
		n.crash()
		w.On(nil)
		pass(40 * time.Second)
		other.crash()
		w.Remove("b")
		testutil.Must(t, w.verify(w.start()))
	})
}

// The search for waiters must not send requests for sessions without pending messages.
func TestSearchScales(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "b")
		w.Broker("b").Topics["t"] = 8
		n := w.start(func(o *rocketmq.Options) { o.Memory.SessionView = 0 })
		sessions := testutil.Scale(t, 10_000)
		var all sync.WaitGroup
		for first := range 200 {
			all.Go(func() {
				for i := first; i < sessions; i += 200 {
					if err := n.subscribe(fmt.Sprint(i), fmt.Sprint("t/", i, "/#")); err != nil {
						t.Error(err)
					}
				}
			})
		}
		all.Wait()
		for i := range 5000 {
			testutil.Must(t, n.publish(store.Message{Topic: fmt.Sprint("t/other/", i), Payload: []byte("x"), QoS: 1}))
		}
		w.Add("c")
		start := time.Now()
		w.reach(n, "b", "c", retire.Writable)
		t.Logf("%d sessions moved in %v", sessions, time.Since(start))
		w.SetDrained("b", true)
		w.reach(n, "b", "", retire.Settling)
		pass(2 * time.Minute) // The messages leave the tail cache.
		var requests atomic.Int64
		w.On(func(_ *broker, r *remotingtest.Request) bool {
			if r.Fields["topic"] == "t" {
				requests.Add(1)
			}
			return false
		})
		w.reach(n, "b", "", retire.Safe)
		if requests.Load() > 200 {
			t.Errorf("the search sent %d requests", requests.Load())
		}
	})
}
