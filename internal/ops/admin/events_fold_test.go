package admin_test

import (
	"fmt"
	"maps"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// A flapping client takes one row when events are folded, and cannot evict the events of others,
// even if it gives a new reason each time. No occurrence is lost or counted twice.
func TestFlappingIsFolded(t *testing.T) {
	h := admin.NewHistory()
	a, want := admin.New(admin.Options{History: h, Problems: health.NewTracker(nil)}), map[string]int{}
	for i := range 12_000 {
		e := &session.Event{Kind: session.Disconnected, Client: "flapper"}
		if i%100 == 0 {
			e.Client = fmt.Sprint("dev-", i)
		}
		e.Ending.By, e.Ending.Reason = session.ByClient, fmt.Sprint("attempt ", i)
		h.OnEvent(e)
		want[e.Client]++
	}
	for _, q := range []admin.EventQuery{{Limit: 1000}, {Limit: 50, Fold: true}} {
		got, rows := map[string]int{}, 0
		for {
			p := admintest.Events(t, a, q)
			for _, e := range p.Events {
				got[e.Client] += e.Count
				rows++
				if e.Count > 1 && e.Last.Before(*e.First) {
					t.Errorf("%+v ends before it begins", e)
				}
			}
			q.Before = p.Next
			if q.Before == 0 {
				break
			}
		}
		if !maps.Equal(got, want) || (q.Fold && rows != len(want)) {
			t.Errorf("fold %v: %d rows for %d clients, and %d flaps", q.Fold, rows, len(got), got["flapper"])
		}
	}
}

// Measures the history's share of a disconnect when a whole fleet leaves.
func BenchmarkFleetDisconnects(b *testing.B) {
	h := admin.NewHistory()
	for i := 0; b.Loop(); i++ {
		h.OnEvent(&session.Event{Kind: session.Disconnected, Client: fmt.Sprint("dev-", i)})
	}
}
