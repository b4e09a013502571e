package produce

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A move excludes publishers and other moves, and a queue that was selected before it is not used.
func TestMoveBarrier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b moveBarrier
		var waits, moves, publishes atomic.Int64
		b.init(func() { waits.Add(1) })
		expect := func(what string, wantMoves, wantPublishes int64) {
			t.Helper()
			testutil.WhenIdle(t, what, func() bool { return moves.Load() == wantMoves && publishes.Load() == wantPublishes })
		}

		before := b.epoch()
		if !b.enter(before) {
			t.Fatal("the open barrier cannot be entered")
		}
		for range 2 {
			go func() {
				b.close()
				moves.Add(1)
			}()
		}
		expect("the moves wait for the publisher inside", 0, 0)
		b.leave()
		expect("one move begins", 1, 0)
		b.open()
		expect("the other move begins", 2, 0)

		go func() {
			if b.openSince(b.epoch()) {
				publishes.Add(1)
			}
		}()
		expect("a publisher waits for the move", 2, 0)
		b.open()
		expect("the publisher continues", 2, 1)
		if waits.Load() != 1 {
			t.Error("the publisher did not announce its wait")
		}
		if b.openSince(before) || b.enter(before) {
			t.Error("a queue that was selected before the moves is accepted")
		}
	})
}
