package testutil

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// recorder records a failure message instead of failing the test.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatalf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }

func TestEventually(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{TB: t}
		start := time.Now()
		Eventually(r, "half the timeout passes", func() bool { return time.Since(start) > Timeout/2 })
		if r.failure != "" {
			t.Errorf("Eventually failed although the condition became true: %s", r.failure)
		}
		Eventually(r, "never", func() bool { return false }, func() string { return "the state" })
		if !strings.HasSuffix(r.failure, "never\nthe state") {
			t.Errorf("wrong failure message for a condition that stayed false: %q", r.failure)
		}
	})
}

func TestScale(t *testing.T) {
	for text, want := range map[string]int{"": 10, "10": 100, "0.25": 3, "0.001": 1} {
		t.Setenv(ScaleEnv, text)
		if got := Scale(t, 10); got != want {
			t.Errorf("%q: got %d, want %d", text, got, want)
		}
	}
	for _, text := range []string{"0", "-1", "many", "NaN", "Inf"} {
		t.Setenv(ScaleEnv, text)
		r := &recorder{TB: t}
		Scale(r, 10)
		if !strings.Contains(r.failure, ScaleEnv) {
			t.Errorf("invalid scale %q was accepted", text)
		}
	}
}

func TestSeed(t *testing.T) {
	t.Setenv(SeedEnv, "")
	if first, second := Seed(t), Seed(t); first != 1 || second != 1 {
		t.Errorf("got %d and %d; only a search draws new seeds", first, second)
	}
	t.Setenv(SeedEnv, NewSeeds)
	if first, second := Seeds(t, 2, 2), Seeds(t, 2, 2); len(first) != 2 || first[0] == second[0] {
		t.Errorf("got %v and %v, want two new seeds each time", first, second)
	}
	t.Setenv(SeedEnv, "83764443318526")
	if got := Seed(t); got != 83764443318526 {
		t.Errorf("got %d", got)
	}
}

func TestChannelWaitsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		never, released := make(chan struct{}), make(chan struct{})
		go func() { Hold(t, never); close(released) }()
		t.Cleanup(func() { Receive(t, released) })
		r := &recorder{TB: t}
		Receive(r, released)
		if r.failure == "" {
			t.Error("Receive did not time out, or Hold returned before the test ended")
		}
	})
}
