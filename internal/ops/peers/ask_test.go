package peers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers/peerstest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestOnlyTheAskedNodesRunARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, a, b := startPair(t)
		bystander := startNode(t, network, 4)
		startNode(t, network, 3)

		answers := a.Ask(as(operator.Viewer), []uint64{2, 9, 3}, "read", job{Size: 1})
		wantOutput(t, answers[0], `"x"`)
		wantFailure(t, answers[1], "did not answer", false)
		wantOutput(t, answers[2], `"x"`)

		want := operator.Caller{Name: "admin", Role: operator.Viewer, From: "192.0.2.1", Via: "mqtt"}
		if ran := b.executions(); len(ran) != 1 || ran[0].who != want || len(bystander.executions()) != 0 {
			t.Errorf("node 2 ran %+v and node 4 ran %+v, want one run for %+v", ran, bystander.executions(), want)
		}
	})
}

func TestRefusedRequestsDoNotRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, a, b := startPair(t)
		for _, role := range []operator.Role{operator.NoRole, operator.Viewer, operator.Publisher, operator.Provisioner} {
			wantFailure(t, a.Ask(as(role), []uint64{2}, "act", job{})[0], "role", false)
		}
		wantFailure(t, a.ask("act", "no job"), "does not understand", false)
		wantFailure(t, a.ask("act", strings.Repeat("x", maxInputBytes)), "too large", false)

		// A node does not rely on the list or the check of the other one.
		lax := newNode(network, 3)
		lax.opts.Operations = map[string]Operation{"act": {Right: operator.View}, "new": {Right: operator.View}}
		lax.Start()
		defer lax.stop()
		wantFailure(t, lax.Ask(as(operator.Viewer), []uint64{2}, "act", job{})[0], "role", false)
		wantFailure(t, lax.ask("new", job{}), "too old", false)

		network.Fail(errors.New("access is denied"))
		wantFailure(t, a.ask("act", job{}), "access is denied", false)
		if ran := b.executions(); len(ran) != 0 {
			t.Errorf("ran %+v", ran)
		}
	})
}

func TestSlowOperationIsAwaitedButSilenceIsNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, a, _ := startPair(t)
		wantOutput(t, a.ask("act", job{Time: 20 * time.Second}), `""`)

		network.Intercept(func(func()) {})
		began := time.Now()
		wantFailure(t, a.ask("read", job{}), "did not answer", true)
		if took := time.Since(began); took != ReadTimeout {
			t.Errorf("gave up after %v, want %v", took, ReadTimeout)
		}
	})
}

// slowChannel acknowledges a frame long after it has arrived, like a broker with a slow disk.
type slowChannel struct{ *peerstest.Network }

func (c slowChannel) Send(ctx context.Context, frame []byte) error {
	defer syncutil.Sleep(ctx, time.Second)
	return c.Network.Send(ctx, frame)
}

func TestAnswerEndsTheWaitForASlowWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, _, _ := startPair(t)
		slow := newNode(network, 3)
		slow.opts.Channel = slowChannel{network}
		slow.Start()
		defer slow.stop()
		time.Sleep(Interval)

		began := time.Now()
		wantOutput(t, slow.ask("read", job{}), `""`)
		if took := time.Since(began); took != 0 {
			t.Errorf("the answer took %v", took)
		}
	})
}

// startFaultyPair returns the nodes 1 and 2. The operation "act" of node 2 calls fault.
func startFaultyPair(t *testing.T, fault func()) (a, b *node) {
	t.Helper()
	network := &peerstest.Network{}
	b = newNode(network, 2)
	b.opts.Operations["act"] = Operation{operator.Manage, func(context.Context, json.RawMessage) (any, error) {
		fault()
		return "", nil
	}}
	b.Start()
	t.Cleanup(b.stop)
	return startNode(t, network, 1), b
}

func TestStuckOperationDoesNotHoldUpClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := startFaultyPair(t, func() { syncutil.Sleep(t.Context(), time.Hour) })
		var asking sync.WaitGroup
		for range maxRunning + 1 {
			asking.Go(func() { wantFailure(t, a.ask("act", job{}), "has stopped", true) })
		}
		time.Sleep(time.Second)

		began := time.Now()
		b.stop()
		if took := time.Since(began); took > time.Second {
			t.Errorf("Close took %v", took)
		}
		asking.Wait()
	})
}

func TestPanicFailsOnlyItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := startFaultyPair(t, func() { panic("bug") })
		for range maxRunning + 1 {
			wantFailure(t, a.ask("act", job{}), "internal error", true)
		}
		wantOutput(t, a.ask("read", job{}), `""`)
	})
}

func TestAnswerSizeIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, _ := startPair(t)
		wantFailure(t, a.ask("read", job{Size: maxAnswerBytes}), "too large", true)
	})
}

func TestViewersDoNotHoldUpAnAction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := startPair(t)
		var viewers sync.WaitGroup
		for range 3 * askRate {
			viewers.Go(func() { a.ask("read", job{Time: 5 * time.Second}) })
		}
		synctest.Wait()

		wantFailure(t, a.ask("read", job{}), "too many requests", false)
		wantOutput(t, a.ask("act", job{}), `""`)
		viewers.Wait()
		if ran := len(b.executions()); ran != maxRunning+1 {
			t.Errorf("%d operations ran, want %d reads and the action", ran, maxRunning)
		}
		wantOutput(t, a.ask("read", job{}), `""`)
	})
}

func TestRestartedNodeIgnoresOldRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, a, b := startPair(t)
		wantOutput(t, a.ask("act", job{}), `""`)
		b.stop()
		wantFailure(t, a.ask("act", job{}), "has stopped", false)

		restarted := startNode(t, network, 2)
		restarted.clock.mu.Lock()
		restarted.clock.elapsed = b.clock.now()
		restarted.clock.mu.Unlock()
		for _, frame := range network.Frames() {
			restarted.receive(frame)
		}
		testutil.WhenIdle(t, "no request has run", func() bool { return len(restarted.executions()) == 0 })
	})
}

// disturb loses and repeats frames, and delays some for longer than a request is remembered.
func disturb(network *peerstest.Network, seed uint64) {
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(seed, 0))
	limits := []time.Duration{time.Millisecond, time.Second, ActionTimeout, 3 * rememberFor}
	network.Intercept(func(deliver func()) {
		mu.Lock()
		defer mu.Unlock()
		for range random.IntN(3) {
			time.AfterFunc(time.Duration(random.Int64N(int64(limits[random.IntN(len(limits))]))), deliver)
		}
	})
}

func TestAtMostOnceAndNeverLate(t *testing.T) {
	for _, seed := range testutil.Seeds(t, 5, 200) {
		testutil.Simulate(t, fmt.Sprint(seed), func(t *testing.T) {
			network := &peerstest.Network{}
			disturb(network, seed)
			a, b := startNode(t, network, 1), startNode(t, network, 2)

			const count = 100
			var askedAt [count]time.Time
			var answers [count]Answer
			var calls sync.WaitGroup
			for i := range count {
				askedAt[i] = time.Now()
				calls.Go(func() { answers[i] = a.ask("act", job{ID: i, Time: time.Duration(i%10) * time.Second}) })
				time.Sleep(300 * time.Millisecond)
			}
			calls.Wait()
			time.Sleep(time.Minute)

			for i, answer := range answers {
				ran := slices.DeleteFunc(b.executions(), func(e execution) bool { return e.ID != i })
				switch {
				case len(ran) == 0 && answer.Failure != nil:
				case len(ran) != 1:
					t.Errorf("request %d ran %d times", i, len(ran))
				case ran[0].at.Sub(askedAt[i]) > ActionTimeout:
					t.Errorf("request %d began after %v", i, ran[0].at.Sub(askedAt[i]))
				case answer.Failure != nil && !answer.Failure.MayHaveRun:
					t.Errorf("request %d ran, although %s", i, answer.Failure.Cause)
				}
			}
			if a.Stats().Answered.Load() == 0 || b.Stats().Refused.Load() == 0 {
				t.Error("want both answers and refusals")
			}

			b.mu.Lock()
			defer b.mu.Unlock()
			if left := len(b.actions.served); left != 0 {
				t.Errorf("%d requests are still remembered", left)
			}
		})
	}
}
