package cluster

import (
	"sync/atomic"
	"testing"
)

// A broker response can start a task while a closing store is waiting for its last task to end.
// This test relies on the race detector.
func TestTasksStartDuringWait(t *testing.T) {
	for range 200 {
		var all Tasks
		var ended atomic.Int32
		all.Go(func() { ended.Add(1) })
		go all.Go(func() {})
		all.Wait()
		if ended.Load() != 1 {
			t.Fatal("Wait returned before a task that had started earlier finished")
		}
	}
}
