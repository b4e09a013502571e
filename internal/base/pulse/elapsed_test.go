package pulse

import (
	"reflect"
	"testing"
	"time"
)

// advance moves the two readings of t separately, for which package time has no function.
func advance(t time.Time, wall, monotonic time.Duration) time.Time {
	t = t.Add(wall)
	reading := (*time.Duration)(reflect.ValueOf(&t).Elem().FieldByName("ext").Addr().UnsafePointer())
	*reading += monotonic - wall
	return t
}

func TestElapsedUsesClockThatAdvancedMore(t *testing.T) {
	for name, c := range map[string]struct{ wall, monotonic time.Duration }{
		"stopped process":   {time.Hour, time.Hour},
		"suspended machine": {time.Hour, time.Second},
		"clock set back":    {-time.Hour, time.Hour},
	} {
		from := time.Now()
		to := advance(from, c.wall, c.monotonic)
		if to.Sub(from) != c.monotonic {
			t.Fatal("the representation of time.Time has changed")
		}
		if got := Elapsed(from, to); got != time.Hour {
			t.Errorf("%s: got %v, want an hour", name, got)
		}
	}
}
