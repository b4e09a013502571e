package topic

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestFindOverlappingAgainstScan(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 0))
	levels := []string{"", "a", "a-", "ab", "!", "$a", "+", "+", "#"}
	for round := range 200 {
		var all []string
		for len(all) <= round%60 {
			parts := make([]string, 1+rnd.IntN(4))
			for i := range parts {
				parts[i] = levels[rnd.IntN(len(levels))]
			}
			if filter := strings.Join(parts, "/"); ValidFilter(filter) && !slices.Contains(all, filter) {
				all = append(all, filter)
			}
		}
		slices.Sort(all)

		for _, filter := range all {
			var want []int
			for i, other := range all {
				if Overlaps(filter, other) {
					want = append(want, i)
				}
			}
			got, complete := FindOverlapping(filter, len(all), func(i int) string { return all[i] })
			slices.Sort(got)
			if !complete || !slices.Equal(got, want) {
				t.Fatalf("%q in %q: %v, %v, want %v", filter, all, got, complete, want)
			}
		}
	}
}

func TestFindOverlappingReadsFewFilters(t *testing.T) {
	for filter, want := range map[string]bool{"a/000007/x": true, "+/000007/#": true, "b/#": true, "a/+/y": false, "#": false} {
		reads := 0
		_, complete := FindOverlapping(filter, 1_000_000, func(i int) string {
			reads++
			return fmt.Sprintf("a/%06d/x", i)
		})
		if complete != want || reads > 1000 {
			t.Errorf("%s: complete is %v after %d reads", filter, complete, reads)
		}
	}
}
