package fair

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

func TestMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Majority
		random := rand.New(rand.NewPCG(1, 2))
		for _, phase := range []struct {
			names []string // each event has one of these
			want  string
		}{
			{[]string{"pump", "pump", "pump", "meter"}, "pump"},
			{[]string{"pump", "valve", "meter"}, ""},
			{[]string{"valve", "valve", "valve", "pump"}, "valve"},
			{[]string{"", "", "", "valve"}, ""},
		} {
			var got Leader
			for range 120 {
				for range 100 {
					m.Add(phase.names[random.IntN(len(phase.names))], 1)
				}
				time.Sleep(time.Second)
				got = m.Leader(time.Now())
			}
			if got.Name != phase.want || (got.Name != "" && (got.Percent < 70 || got.Percent > 80 || got.Rate < 70 || got.Rate > 80)) {
				t.Errorf("among %q, the leader is %+v", phase.names, got)
			}
		}
	})
}
