package duration

import (
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"1d": 24 * time.Hour, "3 Days": 72 * time.Hour, "1d12h": 36 * time.Hour, "1.5d": 36 * time.Hour, "90m": 90 * time.Minute,
		"5min": 5 * time.Minute, "1h30m": 90 * time.Minute, "250us": 250 * time.Microsecond, "0": 0,
	} {
		if got, ok := Parse(text); !ok || got != want {
			t.Errorf("%q: got %v, %v", text, got, ok)
		}
	}
	for _, text := range []string{"", "d", "5", "-1d", "-1h", "1w", "1d5", "999999d", "2026-01-31T12:00:00Z"} {
		if got, ok := Parse(text); ok {
			t.Errorf("%q was accepted as %v", text, got)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("1d 2.5h")
	f.Fuzz(func(t *testing.T, text string) {
		if d, ok := Parse(text); ok && d < 0 {
			t.Errorf("%q: got %v", text, d)
		}
	})
}
