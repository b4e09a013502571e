package throttle

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slots, maxWaiting, timeout = 2, 50, 5 * time.Second
		g := NewGate(slots, maxWaiting, timeout)
		for range slots {
			if !g.Enter() {
				t.Fatal("an empty gate is closed")
			}
		}
		answers := make(chan bool, maxWaiting)
		for range maxWaiting {
			go func() { answers <- g.Enter() }()
		}
		synctest.Wait()
		if g.Enter() {
			t.Error("one more than may wait came in")
		}
		g.Leave()
		if !<-answers {
			t.Error("nobody came in when somebody left")
		}
		<-time.After(timeout)
		for range maxWaiting - 1 {
			if <-answers {
				t.Error("somebody came in though nobody left")
			}
		}
		if n := g.Waiting(); n != 0 {
			t.Errorf("%d still wait", n)
		}
	})
}
