package load

import (
	"fmt"
	"net"
	"testing"
	"time"
)

func clients(n int) (ids []string) {
	for i := range n {
		ids = append(ids, fmt.Sprintf("client-%d", i))
	}
	return ids
}

func connect(t *testing.T, s Connects) *Connected {
	t.Helper()
	s.Timeout = testTimeout
	r, err := Connect(s)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// All clients are counted when they connect at once, and again when they resume their sessions.
func TestConnects(t *testing.T) {
	b := broker(t)
	const n = 200
	callbacks := 0
	s := Connects{Addr: b.Addr, Clients: clients(n), MaxPending: n, OnMeasure: func(bool) { callbacks++ }}
	for _, present := range []bool{false, true} {
		s.Present = present
		r := connect(t, s)
		if r.Done != n || r.Time.N() != n || !r.None() || r.Elapsed <= 0 || r.Time.Max() > r.Elapsed {
			t.Errorf("present %v: %d connected in %s, the last after %s, %+v", present, r.Done, r.Elapsed, r.Time.Max(), r.Faults)
		}
		r.Disconnect()
	}
	if callbacks != 4 {
		t.Errorf("got %d measurement callbacks, want 4", callbacks)
	}
	s.Clean, s.Present = true, false
	r := connect(t, s)
	if r.Done != n || !r.None() {
		t.Errorf("clean sessions: %d connected, %+v", r.Done, r.Faults)
	}
	r.Close()
}

// Clients connect one at a time until the measurement time is up.
func TestConnectsStopAfterMeasure(t *testing.T) {
	b := broker(t)
	const n = 1_000_000
	r := connect(t, Connects{
		Addr: b.Addr, Clients: clients(n), Clean: true, MaxPending: 1, Warmup: 20 * time.Millisecond, Measure: 50 * time.Millisecond,
	})
	defer r.Close()
	all := uint64(len(r.conns))
	if r.Done == 0 || r.Done >= all || all == n || r.Time.N() != r.Done || !r.None() {
		t.Errorf("%d of %d counted, %+v", r.Done, all, r.Faults)
	}
}

// A wrong Session Present flag, a refused CONNECT and a failed connection each count as a fault.
func TestConnectFaults(t *testing.T) {
	b := broker(t)
	s := Connects{Addr: b.Addr, Clients: clients(10), Present: true, MaxPending: 10}
	r := connect(t, s)
	r.Close()
	if r.Faults != (Faults{Damaged: 10}) {
		t.Errorf("missing sessions: %+v", r.Faults)
	}
	s.Clients = []string{"", "a"} // [MQTT-3.1.3-8]: refused with code 2
	s.Present = false
	r = connect(t, s)
	r.Close()
	if r.Faults != (Faults{Unanswered: 1}) || r.Done != 1 {
		t.Errorf("one client refused: %d connected, %+v", r.Done, r.Faults)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.Addr = l.Addr().(*net.TCPAddr).AddrPort()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	r = connect(t, s)
	if r.Faults != (Faults{Unanswered: 2}) || r.Done != 0 {
		t.Errorf("no listener: %d connected, %+v", r.Done, r.Faults)
	}
}
