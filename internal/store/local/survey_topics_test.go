package local

import (
	"hash/maphash"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

func TestTopicSummaryMissesNoMatch(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	levels := []string{"", "a", "b", strings.Repeat("x", maxSummarized-2), strings.Repeat("x", maxSummarized), "+", "#"}
	compose := func(levels []string) string {
		parts := make([]string, 1+random.IntN(3))
		for i := range parts {
			parts[i] = levels[random.IntN(len(levels))]
		}
		return strings.Join(parts, "/")
	}

	matches, skipped := 0, 0
	for range 200 {
		s, name := &topicSummary{seed: maphash.MakeSeed()}, compose(levels[:len(levels)-2])
		s.add(name)
		for range 100 {
			switch filter := compose(levels); {
			case !topic.ValidFilter(filter):
			case !s.mayMatch(filter) && topic.Match(filter, name):
				t.Fatalf("%q matches %q", filter, name)
			case !s.mayMatch(filter):
				skipped++
			case topic.Match(filter, name):
				matches++
			}
		}
	}
	if matches < 1000 || skipped < 1000 {
		t.Errorf("%d filters matched, and %d were skipped", matches, skipped)
	}
}
