package cursor

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A reader with a nearly full window waits once, however often it asks, and then fills the room
// that there is. A reader with enough room never waits.
func TestPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Pause
		var callbacks atomic.Int64
		ready := func(free, window int) bool { return p.Ready(free, window, func() { callbacks.Add(1) }) }

		for range 2 {
			if !ready(1, 1) || !ready(5, 10) || !ready(100, 65535) {
				t.Fatal("a reader with enough room has to wait")
			}
			if ready(1, 10) || ready(2, 10) {
				t.Fatal("a reader with a nearly full window does not wait")
			}

			<-time.After(2 * pauseTime)
			if n := callbacks.Swap(0); n != 1 {
				t.Fatalf("%d callbacks, want 1", n)
			}
			p.End()
			if !ready(1, 10) {
				t.Fatal("the reader still waits after the pause")
			}
		}
	})
}
