package testutil

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// respondEarly responds, and only then does the rest of its work on a chain of goroutines.
func respondEarly() (response chan struct{}, finished *atomic.Bool) {
	response, finished = make(chan struct{}), new(atomic.Bool)
	var work func(left int)
	work = func(left int) {
		if left == 0 {
			finished.Store(true)
			return
		}
		go work(left - 1)
	}
	go func() {
		close(response)
		work(1000)
	}()
	return response, finished
}

func TestWaitingSettles(t *testing.T) {
	for name, wait := range map[string]func(*testing.T, chan struct{}){
		"Settle":     func(t *testing.T, _ chan struct{}) { Settle(t) },
		"Receive":    func(t *testing.T, c chan struct{}) { Receive(t, c) },
		"Eventually": func(t *testing.T, _ chan struct{}) { Eventually(t, "at once", func() bool { return true }) },
	} {
		Simulate(t, name, func(t *testing.T) {
			began := time.Now()
			response, finished := respondEarly()
			wait(t, response)
			if !finished.Load() || time.Since(began) != 0 {
				t.Errorf("finished is %v after %v, want true after no time", finished.Load(), time.Since(began))
			}
		})
	}
}

// If Settle waited in these cases, it would never return, because a goroutine is spinning.
func TestSettleReturnsAtOnce(t *testing.T) {
	spin := func(t *testing.T) {
		var stop atomic.Bool
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			for !stop.Load() {
				continue
			}
		}()
		Settle(t)
		stop.Store(true)
		Receive(t, stopped)
	}
	t.Run("on the real clock", spin)
	Simulate(t, "after AllowRaces", func(t *testing.T) {
		AllowRaces(t)
		spin(t)
	})
}

// A second call of synctest.Wait would panic.
func TestOnlyTheTestGoroutineSettles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var steps atomic.Int32
		for range 10 {
			go func() {
				Settle(t)
				steps.Add(1)
			}()
		}
		Settle(t)
		if n := steps.Load(); n != 10 {
			t.Errorf("%d of 10 steps have ended", n)
		}
	})
}
