package syncutil

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTicksCoincide(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ created, interval, first time.Duration }{
		{0, BaseInterval, 250 * ms},
		{37 * ms, BaseInterval, 250 * ms},
		{999 * ms, BaseInterval, 1000 * ms},
		{37 * ms, time.Second, 1000 * ms},
		{5037 * ms, time.Minute, 65_000 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			midnight := time.Now()
			time.Sleep(c.created)
			ticker := NewTicker(c.interval)
			defer ticker.Stop()
			for i := range time.Duration(3) {
				if got, want := (<-ticker.C).Sub(midnight), c.first+i*c.interval; got != want {
					t.Errorf("%+v: a tick at %v, want %v", c, got, want)
				}
			}
		})
	}
}

func TestSlowReceiverGetsOneTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ticker := NewTicker(time.Second)
		time.Sleep(5500 * time.Millisecond)
		<-ticker.C
		<-ticker.C
		if got := time.Since(began); got != 6*time.Second {
			t.Errorf("the second tick came after %v, want 6s", got)
		}

		ticker.Stop()
		time.Sleep(time.Minute)
		if len(ticker.C) > 0 {
			t.Error("a tick came after Stop")
		}
	})
}
