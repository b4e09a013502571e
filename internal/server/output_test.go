package server

import (
	"slices"
	"testing"
)

func TestReplyDoesNotWaitForABroadcast(t *testing.T) {
	const now = 100
	s := new(Server)
	s.clock.Store(now)
	var o outputList // it may start no writer, so the test decides when to pop
	push := func(lastPacketAt uint32) *conn {
		c := &conn{s: s}
		c.lastPacketAt.ticks.Store(lastPacketAt)
		o.push(c)
		return c
	}

	var devices []*conn
	for range 5 {
		devices = append(devices, push(now-2))
	}
	handling, recent := push(0), push(now-1)
	want := slices.Concat([]*conn{handling, devices[0], recent}, devices[1:], []*conn{nil})
	for i, c := range want {
		if got := o.pop(); got != c {
			t.Fatalf("write %d goes to connection %d of the expected order", i, slices.Index(want, got))
		}
	}
}
