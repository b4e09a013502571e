package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/stats"
)

func TestRatioCell(t *testing.T) {
	rounds := func(values ...float64) stats.Summary { return stats.Summarize(values) }
	check := func(want string, u unit, ours stats.Summary, rivals ...stats.Summary) {
		t.Helper()
		if got := u.ratioCell(ours, rivals...); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	low, high := rounds(9, 10, 11), rounds(19, 20, 21)
	check("2.00 (ahead)", perSecond, high, low)
	check("0.50 (behind)", perSecond, low, high)
	check("2.00 (ahead)", kib, low, high)
	check("0.50 (behind)", kib, high, low)
	check("0.002 (behind)", kib, rounds(5000, 5000), low)

	// Ranges that touch or overlap, and single rounds, give neither side a lead.
	check("2.00 (no lead)", perSecond, high, rounds(9, 10, 19))
	check("0.50 (no lead)", kib, high, rounds(9, 10, 20))
	check("2.00 (no lead)", perSecond, rounds(20), low)
	check("0.50 (no lead)", kib, high, rounds(10))

	// The rival with the best median is not the only one that counts.
	check("2.00 (no lead)", perSecond, high, rounds(1, 2, 30), low)
	check("0.25 (behind)", perSecond, low, rounds(1, 40, 50), high)

	check("- (behind)", kib, low, rounds(0, 0))
	check("-", kib, low)
	check("-", kib, rounds(), low)
}

func TestLatenciesNameTheirPercentile(t *testing.T) {
	all := scenarios()
	for _, c := range comparisons() {
		all = append(all, c.scenario)
	}
	named := regexp.MustCompile(`(p\d+|CPU) µs`)
	for _, s := range all {
		if strings.Contains(s.unit.name, "µs") && (!named.MatchString(s.unit.name) || !s.unit.lowerIsBetter) {
			t.Errorf("%s: %+v", s.name, s.unit)
		}
	}
}
