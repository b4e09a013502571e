package store

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// The substring search finds the same address as a comparison of each.
func TestFindEqualsScan(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	join := func(levels ...string) string {
		parts := make([]string, 1+random.IntN(3))
		for i := range parts {
			parts[i] = levels[random.IntN(len(levels))]
		}
		return strings.Join(parts, "/")
	}
	for range 20_000 {
		as := new(Addresses)
		for range 1 + random.IntN(4) {
			if name := join("a", "b", "ab", "", "\x03"); len(name) > 1 && EndsInSlash(name) {
				as.Add([]byte(name), Slashed)
			} else if name != "" {
				as.Add([]byte(name), Plain)
			}
		}
		filter := join("a", "b", "ab", "", "+", "\x03") + []string{"", "/#"}[random.IntN(2)]

		var want Address
		for a := range as.All() {
			if topic.Match(filter, a.Topic) && (a.Kind != Slashed || EndsInSlash(filter)) {
				want = a
				break
			}
		}
		if got, _ := as.Find(filter, nil); got != want {
			t.Fatalf("%q in %q: got %+v, want %+v", filter, as.list.String(), got, want)
		}
	}
}

// An ordered group reads each of its units with a different Match. If two of them selected the
// record, two nodes would deliver it.
func TestSelectUsesFirstMatchOfFilter(t *testing.T) {
	rec := &Record{Topic: "other", Addresses: new(Addresses)}
	for _, name := range []string{"other", "t/1", "t/2"} {
		rec.Addresses.Add([]byte(name), Plain)
	}
	for name, want := range map[string]bool{"t/1": true, "t/2": false} {
		q := Query{Filters: []string{"t/+"}, Match: func(other string) bool { return other == name }}
		if got := q.Select(rec); (got != nil) != want || (want && got.Topic != name) {
			t.Errorf("the reader of %s gets %+v", name, got)
		}
	}
}
