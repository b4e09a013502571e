package limit

import (
	"fmt"
	"net/netip"
	"testing"
	"time"
)

const maxFailures = 100

// site is a group of clients in one IPv6 network, each attempt from another address.
type site struct {
	Connections
	now      time.Time
	attempts int
}

func newSite() *site {
	return &site{Connections: Connections{MaxFailures: maxFailures}, now: time.Now()}
}

// try reports whether the password was checked.
func (s *site) try(name string, isRight bool) bool { return s.tryClaim(Claim{User: name}, isRight) }

func (s *site) tryClaim(claim Claim, isRight bool) bool {
	s.attempts++
	addr := netip.MustParseAddrPort(fmt.Sprintf("[2001:db8::%x]:1", uint16(s.attempts)))
	switch {
	case s.Attempt(addr, claim, s.now) != nil:
		return false
	case isRight:
		return s.Authenticated(Client{Addr: addr}, claim, s.now) == nil
	}
	s.Failed(addr, claim, s.now)
	return true
}

// run calls step 200 times per second.
func (s *site) run(seconds int, step func(i int)) {
	for i := range 200 * seconds {
		step(i)
		s.now = s.now.Add(5 * time.Millisecond)
		s.Prune(s.now)
	}
}

func TestStalePasswordsDoNotLockOutTheirSite(t *testing.T) {
	for _, stale := range []int{1, 5, maxFailures - 1} {
		s := newSite()
		retry := func(int) {
			for i := range stale {
				s.try(fmt.Sprint("stale", i), false)
			}
		}
		for range 2 {
			s.run(3, retry)
			for i := range 50 {
				if !s.try(fmt.Sprint("good", i), true) {
					t.Fatalf("beside %d stale devices, good device %d was refused", stale, i)
				}
			}
		}

		// A corrected device does not have to compete with the others.
		s.run(3, retry)
		connected := false
		s.run(11, func(int) {
			connected = connected || s.try("stale0", true)
			for i := 1; i < stale; i++ {
				s.try(fmt.Sprint("stale", i), false)
			}
		})
		if !connected {
			t.Errorf("one of %d stale devices stays refused with the right password", stale)
		}
	}
}

func TestGuessingIsSlow(t *testing.T) {
	const seconds = 30
	for _, names := range []int{1, 2, 30, maxFailures - 1, maxFailures, 150, 1_000_000} {
		s, checked := newSite(), 0
		s.run(seconds, func(int) {
			for range 10 {
				if s.try(fmt.Sprint(s.attempts%names), false) {
					checked++
				}
			}
		})
		if most := maxFailures + 10*seconds + 1; checked > most || checked < most/2 {
			t.Errorf("with %d names, %d guesses were checked, want at most %d", names, checked, most)
		}
	}
}

func TestValidLoginDoesNotHelpToGuess(t *testing.T) {
	const seconds = 10
	s, checked := newSite(), 0
	s.run(seconds, func(int) {
		s.try("own", true)
		if s.try("admin", false) {
			checked++
		}
	})
	if most := maxFailures + 10*seconds; checked > most {
		t.Errorf("%d guesses were checked, want at most %d", checked, most)
	}
}

func TestFailedNamesAreForgotten(t *testing.T) {
	s := newSite()
	for i := range maxTracked + 1000 {
		s.Failed(netip.MustParseAddrPort("192.0.2.1:1"), Claim{User: fmt.Sprint(i)}, s.now)
	}
	if n := len(s.logins); n > maxTracked {
		t.Errorf("%d names are remembered", n)
	}
	s.Prune(s.now.Add(idleAfter + time.Second))
	if n := len(s.logins); n != 0 {
		t.Errorf("%d names remain after pruning", n)
	}
}
