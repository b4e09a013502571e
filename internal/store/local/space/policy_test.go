package space

import (
	"math/rand/v2"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// simulation runs the policy against random writers, a reclaimer with random results, and another
// program that takes and returns space.
type simulation struct {
	*testing.T
	*rand.Rand
	u       Usage
	st      State
	attempt *Attempt // nil between attempts
	waiting []Request
	seen    map[any]bool

	returning Returning
	hasWaited bool
}

// size returns a number of any magnitude below 1<<bits.
func (s *simulation) size(bits int) int64 { return s.Int64N(1<<(1+s.IntN(bits))) + 1 }

func (s *simulation) ask(r Request) {
	verdict, next := Admit(s.u, s.st, r)
	s.st, s.seen[[2]any{r.Class, verdict}] = next, true
	left := s.u.Spare() - r.Bytes - r.View
	switch {
	case verdict != Go && r.isRoomy(s.u.Spare(), s.u.Reserve):
		s.Fatalf("the shortcut admits %+v at %+v", r, s.u)
	case verdict == Go && r.Class < Concluding && left < 0:
		s.Fatalf("%+v exceeds the free space of %+v", r, s.u)
	case verdict == Go && !r.Class.mayUseBallast() && left < s.u.Ballast:
		s.Fatalf("%+v reaches the ballast of %+v", r, s.u)
	case verdict == Refuse && r.Class >= Concluding, verdict == Wait && r.Class.isBackground():
		s.Fatalf("the verdict on %+v is %d", r, verdict)
	case verdict == Wait && r.Class >= Draining && r.waitedFor != 0 && r.waitedFor != s.st.round:
		s.Fatalf("%+v waits for a second round", r)
	case verdict == Go:
		s.u.Promised, s.u.Unflushed = s.u.Promised+r.Bytes+r.View, s.u.Unflushed+r.View
	case verdict == Wait:
		if r.waitedFor == 0 {
			r.waitedFor = s.st.round
		}
		s.waiting = append(s.waiting, r)
	}
}

// reclaim takes one step of an attempt, and returns it.
func (s *simulation) reclaim(frees bool, unconfirmed int64) Step {
	if s.attempt == nil {
		s.attempt = new(Attempt)
		s.st, *s.attempt = s.st.begin()
		s.attempt.Shortage, s.attempt.BackingOff = s.u.Shortage(s.attempt.Demand.Bytes, s.u.Segment), s.IntN(2) == 0
	}
	s.attempt.Returning, s.attempt.HasWaited = s.returning, s.hasWaited
	a := Next(s.u, *s.attempt)
	if a.Step == DropRemoved && s.returning.Bytes > 0 {
		s.Fatalf("pending messages are deleted although space is returning: %+v", a)
	}
	s.seen[a.Step] = true
	if a.Step == DropOverdue && !s.u.Lacks(a.Demand.Bytes) {
		s.Fatalf("pending messages are deleted although there is room: %+v", s.u)
	}
	if a.Step < Skipped {
		a.HasFreed, a.Unconfirmed, s.attempt = frees, unconfirmed, &a
		if frees {
			s.u.Free += s.size(22)
		}
		return a.Step
	}
	next, wake := s.st.end(s.u, a)
	s.st, s.attempt = next, nil
	if wake {
		waiting := s.waiting
		s.waiting = nil
		for _, r := range waiting {
			s.ask(r)
		}
	}
	return a.Step
}

// expectNoWaiters runs attempts that free nothing. No write of the given or a later class may
// outlast them.
func (s *simulation) expectNoWaiters(from Class, attempts int, unconfirmed int64) {
	for attempts > 0 {
		if s.reclaim(false, unconfirmed) >= Skipped {
			attempts--
		}
	}
	for _, r := range s.waiting {
		if r.Class >= from {
			s.Fatalf("%+v is still waiting; %+v, %+v", r, s.u, s.st)
		}
	}
}

func (s *simulation) step() {
	switch u := &s.u; s.IntN(12) {
	case 0: // the writes reach the disk
		u.Free, u.View = max(u.Free-u.Promised, 0), (u.View+u.Unflushed)/2
		u.Promised, u.Unflushed, u.Ballast = 0, 0, min(u.Ballast, u.Free)
	case 1:
		u.Ballast, u.Compacting = s.size(23)&^(ballastPiece-1), s.Int64N(u.View+1)
		u.Free = u.Ballast + s.Int64N(4*u.Reserve)>>s.IntN(6)
	case 2, 3, 4:
		n := s.size(26) * s.Int64N(2)
		s.returning, s.hasWaited = Returning{Bytes: n, Certain: s.Int64N(n + 1)}, false
		s.reclaim(s.IntN(5) == 0, s.size(26))
	case 5: // the reclaimer waits for progress, which these classes record
		s.expectNoWaiters(Draining, 2, u.Reserve)
	case 6:
		s.hasWaited = true
		s.expectNoWaiters(Optional, 3+len(s.waiting), 0)
	default:
		s.ask(Request{Class: Class(s.IntN(int(Report) + 1)), Bytes: s.size(23), View: s.size(20) * s.Int64N(2)})
	}
}

func TestPolicy(t *testing.T) {
	seen := map[any]bool{}
	for _, seed := range testutil.Seeds(t, 100, 5000) {
		s := &simulation{T: t, Rand: rand.New(rand.NewPCG(seed, 0)), st: initialState(), seen: seen}
		s.u.Sizes = Sizes{}.fit(1<<(23+s.IntN(10)), 0)
		s.expectNoWaiters(Optional, 1, 0) // startup
		for range 2000 {
			s.step()
		}
	}
	for _, want := range []any{AwaitProgress, DropOverdue, [2]any{Concluding, Wait}, [2]any{Draining, Refuse}, [2]any{Favored, Wait}} {
		if !seen[want] {
			t.Errorf("the simulation never reached %v", want)
		}
	}
}

func TestPick(t *testing.T) {
	const mb = 1 << 20
	segments := []Extent{{8 * mb, 8 * mb}, {8 * mb, 7 * mb}, {8 * mb, 0}, {8 * mb, 0}}
	for _, c := range []struct {
		free, need int64
		effort     Effort
		want       int
	}{{9 * mb, 1, InAdvance, 3}, {9 * mb, 1, LastResort, 2}, {9 * mb, 10 * mb, InAdvance, 4}, {8 * mb, 1, AtAnyCost, 0}} {
		if n, _ := Pick(Usage{Free: c.free}, segments, c.need, c.effort); n != c.want {
			t.Errorf("%+v: picked %d segments", c, n)
		}
	}
}

// However many birth messages stay on the disk, they leave room for wills and for draining.
func TestBirthsLeaveRoom(t *testing.T) {
	const reserve = 8 << 20
	for _, free := range []int64{reserve, reserve * 5 / 8, reserve / 8} {
		u := Usage{Sizes: Sizes{Reserve: reserve}, Free: free}
		st, _ := initialState().end(u, Attempt{Step: Exhausted, Effort: LastResort})
		st.recheckAt = -unlimited
		forWills := u.Spare() - Favored.floor(u, st, 0)
		for r := (Request{Class: Birth, Bytes: 200}); ; u.Free -= r.Bytes {
			var verdict Verdict
			verdict, st = Admit(u, st, r)
			if verdict != Go {
				break
			}
		}
		if left := u.Spare() - Favored.floor(u, st, 0); free-u.Free < free/10 || left < forWills/4 {
			t.Errorf("births took %d of %d bytes, and left wills %d of %d", free-u.Free, free, left, forWills)
		}
	}
}
