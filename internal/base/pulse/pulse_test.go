package pulse

import (
	"testing"
	"testing/synctest"
	"time"
)

const (
	limit = 3 * time.Second
	step  = 100 * time.Millisecond
)

// tickFor calls Tick regularly for the duration d, and fails the test if a pause is detected.
func tickFor(t *testing.T, p *Pulse, d time.Duration) {
	t.Helper()
	for range d / step {
		time.Sleep(step) // uses the fake clock of synctest
		if gap := p.Tick(); gap != 0 {
			t.Fatalf("Tick reported a pause of %v", gap)
		}
	}
}

// waiter calls Wait on a new goroutine. The returned function reports whether Wait has returned.
func waiter(p *Pulse) (returned func() bool) {
	done := make(chan struct{})
	go func() { p.Wait(); close(done) }()
	return func() bool {
		synctest.Wait()
		select {
		case <-done:
			return true
		default:
			return false
		}
	}
}

func TestOpenAsLongAsItTicks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(limit, time.Now)
		for range 100 {
			tickFor(t, p, step)
			if !p.Alive() || !p.Woke().IsZero() {
				t.Fatal("the gate is closed")
			}
		}
		time.Sleep(limit)
		if !p.Alive() {
			t.Error("the gate is closed after exactly the limit")
		}
		if gap := p.Tick(); gap != 0 || !p.Alive() {
			t.Errorf("Tick reported a pause of %v", gap)
		}
		p.Wait()
	})
}

// After a pause the gate is closed, regardless of whether the ticker or another goroutine runs
// first.
func TestPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(limit, time.Now)
		tickFor(t, p, time.Second)
		time.Sleep(limit + 1) // no ticks during this time
		if p.Alive() {
			t.Fatal("the gate is open before the first tick")
		}
		early := waiter(p)
		if early() {
			t.Fatal("Wait returned before the first tick")
		}
		if gap := p.Tick(); gap != limit+1 || !p.Woke().Equal(time.Now()) {
			t.Errorf("Tick reported a pause of %v that ended at %v", gap, p.Woke())
		}
		late := waiter(p)
		tickFor(t, p, 10*limit)
		if p.Alive() || early() || late() {
			t.Fatal("the gate opened without a call of Open")
		}
		p.Open()
		if !p.Alive() || !early() || !late() || !p.Woke().IsZero() {
			t.Fatal("Open did not open the gate")
		}
		tickFor(t, p, limit)
	})
}

// A second pause while the gate is closed advances Woke, because anything read before that pause is
// stale.
func TestPausedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(limit, time.Now)
		time.Sleep(2 * limit)
		p.Tick()
		first := p.Woke()
		tickFor(t, p, limit)
		if p.Woke() != first {
			t.Error("Woke changed without another pause")
		}
		time.Sleep(2 * limit)
		if gap := p.Tick(); gap != 2*limit || !p.Woke().After(first) {
			t.Errorf("Tick reported a pause of %v that ended at %v; the first one ended at %v", gap, p.Woke(), first)
		}
	})
}

// Open has no effect if the process was paused between the last Tick and Open.
func TestPausedBeforeOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(limit, time.Now)
		time.Sleep(2 * limit)
		p.Tick()
		returned := waiter(p)
		time.Sleep(2 * limit)
		p.Open()
		if p.Alive() || returned() {
			t.Fatal("the gate is open")
		}
		if gap := p.Tick(); gap != 2*limit || p.Woke().IsZero() {
			t.Errorf("Tick reported a pause of %v", gap)
		}
		p.Open()
		if !returned() {
			t.Error("Open did not open the gate")
		}
	})
}

// A goroutine that is blocked in Wait continues once the gate has been reopened.
func TestWaitReturnsAfterOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(limit, time.Now)
		time.Sleep(limit + 1)
		returned := waiter(p)
		if returned() {
			t.Fatal("the gate is open")
		}
		p.Tick()
		p.Open()
		if !returned() {
			t.Error("Wait blocks although the gate is open")
		}
	})
}

func TestClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(limit, time.Now)
		time.Sleep(2 * limit)
		returned := waiter(p)
		p.Close()
		time.Sleep(time.Hour)
		if !p.Alive() || !returned() {
			t.Error("the gate is closed after Close")
		}
	})
}

func TestNilPulse(t *testing.T) {
	var p *Pulse
	if !p.Alive() {
		t.Error("a nil Pulse is closed")
	}
	p.Wait()
}

func BenchmarkWait(b *testing.B) {
	p := New(time.Hour, time.Now)
	b.ReportAllocs()
	for b.Loop() {
		p.Wait()
	}
}

// Stopped returns the same duration whether it is called before or after the Tick that follows a
// pause.
func TestStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(limit, time.Now)
		tickFor(t, p, time.Second)
		time.Sleep(limit)
		if d := p.Stopped(); d != 0 {
			t.Errorf("Stopped() = %v for a gap within the limit", d)
		}
		p.Tick()
		const stop = time.Hour
		time.Sleep(stop)
		if d := p.Stopped(); d != stop {
			t.Errorf("Stopped() = %v before the tick", d)
		}
		woke := time.Now()
		time.Sleep(step)
		if d := p.Stopped(); d != stop {
			t.Errorf("Stopped() = %v shortly afterward", d)
		}
		if gap := p.Tick(); gap != stop || !p.Woke().Equal(woke) || p.Alive() {
			t.Errorf("Tick reported a pause of %v that ended at %v", gap, p.Woke())
		}
		tickFor(t, p, time.Second)
		if d := p.Stopped(); d != stop {
			t.Errorf("Stopped() = %v while the gate is closed", d)
		}
		p.Open()
		time.Sleep(stop)
		if gap := p.Tick(); gap != stop || p.Stopped() != 2*stop {
			t.Errorf("Tick reported a pause of %v, and the total is %v", gap, p.Stopped())
		}
		var none *Pulse
		if none.Stopped() != 0 {
			t.Error("a nil Pulse reports a pause")
		}
	})
}

// Open only applies to the pause that Tick has reported. It does not apply to a later pause, even
// one that Stopped has already detected.
func TestOpenAfterAnotherPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(limit, time.Now)
		time.Sleep(2 * limit)
		p.Tick()
		time.Sleep(2 * limit)
		p.Stopped()
		p.Open()
		if p.Alive() {
			t.Error("the gate is open after a pause that Tick has not reported")
		}
		p.Tick()
		p.Open()
		if !p.Alive() {
			t.Error("the gate is closed")
		}
	})
}
