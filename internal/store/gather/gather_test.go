package gather

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// publisher is a simulated client. If window is set, it sends a new record for each acknowledged
// one. Otherwise, it sends at intervals.
type publisher struct {
	window    int
	roundTrip time.Duration
	interval  time.Duration
	random    bool // arrivals follow a Poisson process
}

const (
	loopback  = 100 * time.Microsecond
	perPacket = 5 * time.Microsecond
)

// simulation runs publishers against a group commit, on a fake clock.
type simulation struct {
	sync       time.Duration
	perRecord  time.Duration // what each record adds to a commit, together with 4 KB
	publishers []publisher
	stagger    time.Duration // spreads the starts of the publishers, which divides them into groups
	seed       uint64
}

type record struct {
	at        time.Duration // when it reaches the store
	publisher int
}

// latencies holds the sorted times from the arrival of a record to its acknowledgment.
type latencies []time.Duration

func (l latencies) quantile(q float64) float64 { return float64(l[int(q*float64(len(l)))]) }

// run returns the latencies of each publisher and of all together. p may be nil.
func (s simulation) run(p *Policy) (each []latencies, all latencies) {
	const commits = 2000
	rng := rand.New(rand.NewPCG(1, 2+s.seed))
	clock := func(d time.Duration) time.Time { return time.Unix(0, 0).Add(d) }

	var future, pending []record
	send := func(r record) {
		i, _ := slices.BinarySearchFunc(future, r, func(a, b record) int { return int(min(max(a.at-b.at, -1), 1)) })
		future = slices.Insert(future, i, r)
	}
	for i, pub := range s.publishers {
		start := time.Duration(rng.Int64N(int64(pub.roundTrip + pub.interval + s.stagger)))
		for n := range max(pub.window, 1) {
			send(record{start + time.Duration(n)*perPacket, i})
		}
	}
	arriveUntil := func(until time.Duration) {
		for len(future) > 0 && future[0].at <= until {
			r := future[0]
			future, pending = future[1:], append(pending, r)
			if p != nil {
				p.Arrived(clock(r.at), 1)
			}
			if pub := s.publishers[r.publisher]; pub.random {
				send(record{r.at + time.Duration(rng.ExpFloat64()*float64(pub.interval)), r.publisher})
			} else if pub.window == 0 {
				send(record{r.at + pub.interval, r.publisher})
			}
		}
	}

	each = make([]latencies, len(s.publishers))
	var now time.Duration
	for range commits {
		if len(pending) == 0 {
			now = future[0].at
			arriveUntil(now)
		}
		for p != nil && p.Wait(clock(now)) > 0 {
			// Go's timers are up to a millisecond late.
			now += p.Wait(clock(now)).Truncate(time.Millisecond) + time.Millisecond
			if len(future) > 0 {
				now = min(now, future[0].at)
			}
			arriveUntil(now)
		}

		batch, began := pending, now
		pending = nil
		now += s.sync + time.Duration(rng.Int64N(int64(s.sync/20))) + time.Duration(len(batch))*s.perRecord
		arriveUntil(now)
		if p != nil {
			c := Commit{Began: clock(began), Ended: clock(now), Released: len(batch), Pending: len(pending)}
			if s.perRecord > 0 {
				c.Bytes = len(batch) << 12
			}
			p.Committed(c)
		}
		for n, r := range batch {
			each[r.publisher], all = append(each[r.publisher], now-r.at), append(all, now-r.at)
			if pub := s.publishers[r.publisher]; pub.window > 0 {
				send(record{now + pub.roundTrip + time.Duration(n)*perPacket, r.publisher})
			}
		}
	}
	for _, l := range each {
		slices.Sort(l)
	}
	slices.Sort(all)
	return each, all
}

func times(n int, p publisher) []publisher { return slices.Repeat([]publisher{p}, n) }

func windows(n, window int) []publisher {
	return times(n, publisher{window: window, roundTrip: loopback})
}

func TestWindowTakesOneCommit(t *testing.T) {
	const ms = time.Millisecond
	trickle := publisher{interval: 20 * ms, random: true}
	for name, s := range map[string]simulation{
		"1 with 20":            {sync: 20 * ms, publishers: windows(1, 20)},
		"2 with 1":             {sync: 20 * ms, publishers: windows(2, 1)},
		"4 with 1":             {sync: 20 * ms, publishers: windows(4, 1)},
		"4 with 20":            {sync: 20 * ms, publishers: windows(4, 20)},
		"30 with 1":            {sync: 20 * ms, publishers: windows(30, 1)},
		"4 with 50 at 5 ms":    {sync: 5 * ms, publishers: windows(4, 50)},
		"1 with 20 at 2 ms":    {sync: 2 * ms, publishers: windows(1, 20)},
		"on a LAN":             {sync: 20 * ms, publishers: times(4, publisher{window: 20, roundTrip: 2 * ms})},
		"beside other devices": {sync: 20 * ms, publishers: append(windows(1, 20), trickle, trickle)},
		"beside a distant one": {sync: 20 * ms, publishers: append(windows(1, 20), publisher{window: 5, roundTrip: 90 * ms})},
	} {
		without, _ := s.run(nil)
		with, _ := s.run(new(Policy))
		before, after := without[0].quantile(0.5)/float64(s.sync), with[0].quantile(0.9)/float64(s.sync)
		t.Logf("%s: %.2f commits instead of %.2f", name, after, before)
		if before < 1.8 || after > 1.3 {
			t.Errorf("%s: a record takes %.2f commits with the policy and %.2f without it", name, after, before)
		}
	}
}

// Publishers that start at different times form two groups, which use every other commit. They need
// a good part of a commit to send again, so merging the groups gains little in any single round.
func TestAlternatingGroupsMerge(t *testing.T) {
	const sync = 2 * time.Millisecond
	publishers := times(20, publisher{window: 2, roundTrip: sync / 5})
	for seed := range uint64(10) {
		s := simulation{sync: sync, publishers: publishers, stagger: sync + sync/4, seed: seed}
		_, all := s.run(new(Policy))
		if commits := all.quantile(0.9) / float64(sync); commits > 1.3 {
			t.Errorf("seed %d: a record takes %.2f commits", seed, commits)
		}
	}
}

func TestOtherLoadsAreNotDelayed(t *testing.T) {
	const ms = time.Millisecond
	distant := publisher{window: 20, roundTrip: 50 * ms}
	loads := map[string]simulation{
		"one at a time":       {sync: 5 * ms, publishers: windows(1, 1)},
		"steady":              {sync: 5 * ms, publishers: []publisher{{interval: ms / 2}}},
		"1 distant":           {sync: 5 * ms, publishers: times(1, distant)},
		"4 distant":           {sync: 5 * ms, publishers: times(4, distant)},
		"50 distant":          {sync: 5 * ms, publishers: times(50, publisher{window: 1, roundTrip: 50 * ms})},
		"a fast disk":         {sync: ms / 5, publishers: windows(4, 20)},
		"a fast disk's limit": {sync: ms / 5, perRecord: 20 * time.Microsecond, publishers: windows(4, 100)},
	}
	for _, interval := range []time.Duration{ms / 10, ms / 2, 2 * ms, 5 * ms, 20 * ms} {
		loads["random, every "+interval.String()] = simulation{sync: 5 * ms, publishers: []publisher{{interval: interval, random: true}}}
	}
	for name, s := range loads {
		_, without := s.run(nil)
		_, with := s.run(new(Policy))
		median, tail := with.quantile(0.5)/without.quantile(0.5), with.quantile(0.99)/without.quantile(0.99)
		t.Logf("%s: median %.3f, 99th percentile %.3f", name, median, tail)
		if median > 1.02 || tail > 1.05 {
			t.Errorf("%s: the policy multiplies the median by %.2f and the 99th percentile by %.2f", name, median, tail)
		}
	}
}

// driver calls a Policy step by step.
type driver struct {
	Policy
	now time.Time
}

func (d *driver) commit(took time.Duration, released int) {
	began := d.now
	d.now = d.now.Add(took)
	d.Committed(Commit{Began: began, Ended: d.now, Released: released})
}

// arrive adds n records, one at a time, and returns how long the commit then waits for more.
func (d *driver) arrive(n int) time.Duration {
	for range n {
		d.now = d.now.Add(perPacket)
		d.Arrived(d.now, 1)
	}
	wait := d.Wait(d.now)
	d.now = d.now.Add(wait)
	return wait
}

func gathering(t *testing.T, sync time.Duration) *driver {
	t.Helper()
	d := new(driver)
	for range 10 {
		d.commit(sync, 20)
		if wait := d.arrive(20); wait > 0 {
			t.Fatalf("the commit waits for %v although all records have arrived", wait)
		}
	}
	if !d.pays() {
		t.Fatal("the policy is off")
	}
	return d
}

// The steps of an exchange write different numbers of records, and each waits for the previous one.
func TestSequentialExchangesDoNotWait(t *testing.T) {
	const sync = 20 * time.Millisecond
	exchange := func(d *driver) (waits int) {
		for range 50 {
			for _, records := range []int{1, 2, 1, 3, 1, 50, 1} {
				if d.arrive(records) > 0 {
					waits++
				}
				d.commit(sync, records)
			}
		}
		return waits
	}
	if waits := exchange(new(driver)); waits > 0 {
		t.Errorf("%d commits waited", waits)
	}

	d := gathering(t, sync)
	d.commit(sync, 20)
	if waits := exchange(d); waits != 1 {
		t.Errorf("right after a window, %d commits waited, want only the first", waits)
	}

	d = gathering(t, sync)
	d.commit(sync, 20)
	d.now = d.now.Add(sync)
	if waits := exchange(d); waits > 0 {
		t.Errorf("after a window and a pause, %d commits waited", waits)
	}
}

func TestWaitIsLimited(t *testing.T) {
	for _, c := range []struct {
		name              string
		usual, last, want time.Duration
	}{
		{"as usual", 20 * time.Millisecond, 20 * time.Millisecond, 10 * time.Millisecond},
		{"one stall", 20 * time.Millisecond, time.Minute, 20 * time.Millisecond},
		{"only stalls", time.Minute, time.Minute, maxCost / 2},
		{"the disk has become fast", 20 * time.Millisecond, minCost / 2, 0},
	} {
		d := gathering(t, c.usual)
		d.commit(c.last, 1<<20)
		ended := d.now
		// A steady trickle does not extend the wait.
		for d.Wait(d.now) > 0 {
			d.now = d.now.Add(100 * time.Microsecond)
			d.Arrived(d.now, 1)
		}
		if waited := d.now.Sub(ended); waited != c.want {
			t.Errorf("%s: waited for %v, want %v", c.name, waited, c.want)
		}
	}
}
