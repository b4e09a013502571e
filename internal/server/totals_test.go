package server

import (
	"math"
	"testing"
	"unsafe"
)

// Every idle client has a conn, which fits the allocator's size class of 480 bytes.
func TestConnSize(t *testing.T) {
	if size := unsafe.Sizeof(conn{}); size > 480 {
		t.Errorf("a conn takes %d bytes", size)
	}
}

// The queue is still written after a connection's session has ended, unless the connection is dead.
func TestBytesIncludeOutputThatCanStillBeWritten(t *testing.T) {
	const written, queued int64 = math.MaxUint32, 10
	for dead, want := range map[bool]int64{false: written + queued, true: written} {
		c := &conn{bytesOut: written, out: queue{size: int(queued)}, dead: dead}
		if _, sent, open := c.Bytes(); sent != want || open == dead {
			t.Errorf("dead=%t: sent=%d, open=%t, want %d bytes", dead, sent, open, want)
		}
	}
}
