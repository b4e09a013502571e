package bridge

import (
	"cmp"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func TestClientIDInAClusterThatUpgrades(t *testing.T) {
	const (
		plain, unique = "rocketmqtt-up", "rocketmqtt-up-abcdefgh"
		ran, on08     = "rules 1 0 ", "current 0 0 hub:1883 " + plain
	)
	now := time.Hour.Milliseconds()
	c := &Config{ClientID: plain, HostID: &HostID{Suffix: "-up", Unique: true, Kept: true}}
	for name, test := range map[string]struct {
		facts   []string
		created int64
		want    string // empty for a new unique ID
	}{
		"a bridge of 0.8":                    {facts: []string{ran, on08, "default 0 0 "}, want: plain},
		"one that has never connected":       {facts: []string{ran, "default 0 0 "}, created: now, want: plain},
		"one that once had a mosquitto.conf": {facts: []string{ran, on08, "default 0 0 host.up"}, want: plain},
		"a bridge of 0.7":                    {facts: []string{ran, on08}, want: plain},
		"a bridge from before the facts":     {want: plain},
		"a new one that 0.8 has taken over":  {facts: []string{ran, on08, "default 0 0 " + unique}, want: unique},
		"a new one that two nodes start":     {created: now - 100},
	} {
		s := &store.Session{Client: "$bridge/up", Created: test.created}
		for _, fact := range test.facts {
			s.Subscriptions = append(s.Subscriptions, store.Fact(fact))
		}
		idOfCluster := func() string {
			id := c.lastDefaultID(s, now)
			return cmp.Or(id.ClientID, c.defaultID(id.Seed))
		}
		if got := idOfCluster(); (test.want != "" && got != test.want) || (test.want == "" && got == idOfCluster()) {
			t.Errorf("%s: got %s, want %q", name, got, test.want)
		}
	}
}
