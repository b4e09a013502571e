package consumer

import (
	"testing"
	"time"
)

func TestLagging(t *testing.T) {
	start := time.Now()
	for name, c := range map[string]struct {
		lag    int64
		oldest time.Time
		want   bool
	}{
		"keeping up":      {minLag - 1, start.Add(lagTime - time.Second), false},
		"far behind":      {minLag, start.Add(lagTime - time.Second), true},
		"unacknowledged":  {1, start, true},
		"without backlog": {0, time.Time{}, false},
	} {
		m := &Monitor{Counters: new(Counters), condition: Condition{state: Connected, since: start}}
		m.Counters.Held.Store(c.lag)
		m.noteLag(start, c.oldest)
		if m.status().Lagging {
			t.Errorf("%s: lagging from the start", name)
		}
		m.noteLag(start.Add(lagTime), c.oldest)
		if s := m.status(); s.Lagging != c.want {
			t.Errorf("%s: got %+v", name, s)
		}
	}
}
