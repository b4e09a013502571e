package limit

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"
)

func fleetClaim(id, password any) Claim {
	return Claim{User: "fleet", Device: &Device{ClientID: fmt.Append(nil, id), Password: fmt.Append(nil, password)}}
}

// tryDevice reports whether the password was checked. Only the password "right" succeeds.
func (s *site) tryDevice(id, password any) bool {
	return s.tryClaim(fleetClaim(id, password), password == "right")
}

// retryStale returns a step in which each of n stale devices tries once per second.
func (s *site) retryStale(n int) func(int) {
	return func(step int) {
		for id := step % 200; id < n; id += 200 {
			s.tryDevice(id, "old")
		}
	}
}

func TestStaleDevicesDoNotLockOutTheirFleet(t *testing.T) {
	for _, stale := range []int{1, 60, maxFailures, 150, 10_000} {
		s := newSite()
		for round := range 4 {
			s.run(2, s.retryStale(stale))
			id := any(fmt.Sprint("good", round))
			if round == 3 {
				id = 0 // this device has been updated
			}
			if !s.tryDevice(id, "right") {
				t.Errorf("beside %d stale devices, device %v was refused", stale, id)
			}
		}
	}
}

// A good device can meet the first attempts of the stale ones. It then waits only until each of
// them has been checked once.
func TestDeviceAmongTheFirstStaleAttemptsConnects(t *testing.T) {
	const stale = 500
	s, connected := newSite(), false
	s.run(stale/10, func(step int) {
		s.retryStale(stale)(step)
		connected = connected || (step%200 == 199 && s.tryDevice("good", "right"))
	})
	if !connected {
		t.Error("the good device is still refused")
	}
}

// The stale devices become good ones if the operator restores their key.
func TestRepeatedFailuresAreCheckedAtALimitedRate(t *testing.T) {
	const seconds, stale = 10, 60
	s, checked := newSite(), 0
	s.run(seconds, func(step int) {
		if s.tryDevice(step%stale, "old") {
			checked++
		}
	})
	if most := stale + maxFailures + 10*seconds; checked > most {
		t.Errorf("%d attempts were checked, want at most %d", checked, most)
	}

	s.now = s.now.Add(failedPause)
	for id := range stale {
		if !s.tryClaim(fleetClaim(id, "old"), true) {
			t.Fatalf("device %d is refused although its key is valid again", id)
		}
	}
}

func TestClientIDsDoNotHelpToGuess(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for name, guess := range map[string]func(n int) (id, password int){
		"one ID":           func(n int) (int, int) { return 0, n },
		"a few IDs":        func(n int) (int, int) { return n % 50, n },
		"new IDs":          func(n int) (int, int) { return n, n },
		"each guess twice": func(n int) (int, int) { return n / 2, n / 2 },
		"every lane":       func(n int) (int, int) { return n / 8, n/8*3 + random.IntN(3) },
	} {
		const seconds = 30
		s, checked, n := newSite(), map[[2]int]bool{}, 0
		s.run(seconds, func(int) {
			s.try("own", true) // a valid login of another user does not help either
			for range 10 {
				n++
				if id, password := guess(n); s.tryDevice(id, password) {
					checked[[2]int{id, password}] = true
				}
			}
		})
		if most := maxFailures + 10*seconds + guessLanes; len(checked) > most {
			t.Errorf("with %s, %d guesses were checked, want at most %d", name, len(checked), most)
		}
	}
}

// If it did, a guesser would be admitted with the right guess while the wrong ones are throttled.
func TestEarlierSuccessDoesNotSkipTheThrottle(t *testing.T) {
	s := newSite()
	s.tryDevice("good", "right")
	for guess := range 2 * maxFailures {
		s.tryDevice("good", guess)
	}
	if s.tryDevice("good", "right") {
		t.Error("the right guess was checked")
	}
}

func TestGuesserDoesNotLockOutADevice(t *testing.T) {
	for name, c := range map[string]struct {
		guess   func(n int) (id, password any)
		retries int
	}{
		"another ID":            {func(n int) (any, any) { return "other", n }, 0},
		"its ID, same password": {func(int) (any, any) { return "good", "wrong" }, 0},
		"its ID":                {func(n int) (any, any) { return "good", n }, 1},
		"new IDs":               {func(n int) (any, any) { return n, n }, 1},
	} {
		s := newSite()
		guess := func(int) { s.tryDevice(c.guess(s.attempts)) }
		s.run(5, guess)
		if elsewhere := netip.MustParseAddrPort("192.0.2.1:1"); s.Attempt(elsewhere, fleetClaim("good", "right"), s.now) != nil {
			t.Errorf("failures under %s lock the device out at another address", name)
		}

		// The guesser takes a third of the rate, so a retry can come at the wrong moment.
		connected := false
		for range 1 + 3*c.retries {
			guess(0)
			connected = connected || s.tryDevice("good", "right")
			s.run(1, guess)
		}
		if !connected {
			t.Errorf("failures under %s lock the device out", name)
		}
	}
}

func TestRefusalsAreBoundedAndForgotten(t *testing.T) {
	s, checked := newSite(), 0
	for id := range maxRefusals {
		if s.tryDevice(id, "wrong") {
			checked++
		}
	}
	if n := len(s.refused); n > maxRefusals || checked > maxFailures+1 {
		t.Errorf("%d refusals are remembered, and %d guesses were checked", n, checked)
	}
	s.Prune(s.now.Add(forgetRefusalAfter + time.Second))
	if n := len(s.refused); n != 0 {
		t.Errorf("%d refusals remain after pruning", n)
	}
}
