package channel_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestNewClusterTalksAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		one, two := w.start(), w.start()
		one.send("1 2 3 4")
		one.expect("1 2 3 4")
		two.expect("1 2 3 4")
		w.requireStored("a", "1 3")
		w.requireStored("b", "2 4")

		frames := "malformed " + strings.Repeat("x", 1<<20)
		two.send(frames)
		one.expect(frames)
		if n := one.store.Stats().NotRegistered.Load(); n != 1 {
			t.Errorf("%d frames were counted as malformed, want 1", n)
		}
	})
}

func TestNewNodeReadsEachNewFrameOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		old := w.start()
		old.send("h i s t o r y")
		n := w.start()
		pass(time.Second)
		var requests atomic.Int64
		w.intercept(func(string, *remotingtest.Request) bool {
			requests.Add(1)
			return false
		})

		const frames = 12
		for range frames {
			old.send("new")
			n.expect("new")
			pass(5 * time.Second)
		}
		if got := requests.Load(); got != 5*frames {
			t.Errorf("%d requests for %d frames, want one write, two polls and their checks for each", got, frames)
		}

		pass(time.Minute) // Idle time is no interruption.
		old.send("late")
		n.expect("late")
	})
}

func TestFramesBypassABadBroker(t *testing.T) {
	for name, fail := range map[string]func(world){
		"full":    func(w world) { w.Broker("a").FillDisk() },
		"stopped": func(w world) { w.Remove("a") },
		"hanging": func(w world) { w.intercept(func(broker string, _ *remotingtest.Request) bool { return broker == "a" }) },
		"no Pub":  func(w world) { w.deny("a", testkit.CodeSend) },
		"no Sub": func(w world) {
			w.deny("a", testkit.CodePull)
			pass(30 * time.Second)
		},
		"read-only": func(w world) {
			w.SetDrained("a", true)
			pass(6 * time.Second)
		},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			w := newWorld(t)
			one, two := w.start(), w.start()
			fail(w)
			began := time.Now()
			one.send("1 2 3 4")
			two.expect("1 2 3 4")
			w.requireStored("b", "1 2 3 4")
			testutil.Must(t, one.Err())
			if took := time.Since(began); took >= 250*time.Millisecond {
				t.Errorf("the frames took %v", took)
			}
		})
	}
}

func TestSlowBrokersDoNotMultiplyFrames(t *testing.T) {
	for _, delay := range []time.Duration{250 * time.Millisecond, time.Second} {
		testutil.Simulate(t, delay.String(), func(t *testing.T) {
			w := newWorld(t)
			n := w.start()
			w.intercept(func(_ string, r *remotingtest.Request) bool {
				if r.Code == testkit.CodeSend {
					time.Sleep(delay)
				}
				return false
			})

			for _, want := range []string{"x x", "x", "x", "x", "x"} {
				testutil.Must(t, n.Send(t.Context(), []byte("x")))
				pass(5 * time.Second)
				n.expect(want)
			}
		})
	}
}

func TestNewBrokerIsUsedOnceAllNodesFollowIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		old := w.start()
		w.Add("c")
		n := w.start()
		for range 20 {
			n.send("early")
			old.expect("early")
			pass(500 * time.Millisecond)
		}

		pass(5 * time.Second)
		n.send("x x x")
		old.expect("x x x")
		w.requireStored("c", "x")
	})
}

func TestReplacedBrokerGetsTheTopicAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		n := w.start()
		n.send("1 2 3 4")
		n.expect("1 2 3 4")
		w.Remove("a")
		w.Add("a")
		pass(30 * time.Second)
		n.send("x x")
		n.expect("x x")
		w.requireStored("a", "x")
	})
}
