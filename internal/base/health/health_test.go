package health

import "testing"

func TestWithoutPrivateCause(t *testing.T) {
	file := FileNotReloaded.New("C: failed")
	for _, c := range []struct {
		problem     Problem
		own, shared string
	}{
		{file, "C: failed", "C: failed"},
		{file.WithCause(""), "C: failed", "C: failed"},
		{file.WithCause("line 1").WithCause("secret"), "C: failed: line 1: secret", "C: failed"},
		{UsersStale.New("stale").WithCause("timeout"), "stale: timeout", "stale: timeout"},
	} {
		if shared := c.problem.WithoutPrivateCause().Text; c.problem.Text != c.own || shared != c.shared {
			t.Errorf("got %q and %q, want %q and %q", c.problem.Text, shared, c.own, c.shared)
		}
	}
}
