package main

import (
	"context"
	"runtime"
	"runtime/metrics"
	"testing"
	"testing/synctest"
	"time"
)

// Memory left over from a burst of allocations is returned to the operating system once the process
// is idle.
func TestUnusedMemoryIsReturned(t *testing.T) {
	const garbageSize = 64 << 20
	garbage := make([][]byte, 64)
	for i := range garbage {
		garbage[i] = make([]byte, garbageSize/len(garbage))
		for at := 0; at < len(garbage[i]); at += 4096 {
			garbage[i][at] = 1
		}
	}
	runtime.KeepAlive(garbage)
	runtime.GC()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		before := releasedBytes()
		go releaseMemory(ctx)
		time.Sleep(2 * memoryTick)
		synctest.Wait()
		if got := releasedBytes() - before; got < garbageSize/2 {
			t.Errorf("released %d of %d unused bytes", got, garbageSize)
		}
	})
}

// No memory is released while the process allocates quickly, because the next collection will run
// soon anyway.
func TestBusyProcessKeepsMemory(t *testing.T) {
	before := heapStats{allocated: 1000, used: 100, free: 100, live: 100}
	busy, idle, tight := before, before, before
	busy.allocated += 10
	idle.allocated += 9
	tight.free = 25
	if busy.isIdle(&before) || !idle.isIdle(&before) || tight.isIdle(&before) {
		t.Errorf("busy %v, idle %v, nothing to return %v", busy.isIdle(&before), idle.isIdle(&before), tight.isIdle(&before))
	}
}

// releasedBytes returns the heap memory that has been returned to the operating system.
func releasedBytes() int64 {
	s := []metrics.Sample{{Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(s)
	return int64(s[0].Value.Uint64())
}
