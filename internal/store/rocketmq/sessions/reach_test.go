package sessions

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// An outage is a time, in seconds, in which a node cannot use a broker. The node's requests stop
// succeeding at once, but it may take a while to notice.
type outage struct{ node, broker, from, noticed, to int }

// runReach returns, for each node, one character for every fifth second: x if it is impaired.
func runReach(nodes int, outages []outage) string {
	at := func(second int) time.Time { return time.Unix(int64(1000+second), 0) }
	all, states := make([]*reach, nodes), make([]string, nodes)
	for n := range all {
		all[n] = newReach(6 * time.Second)
	}
	for second := range 50 {
		for n, r := range all {
			health := make([]cluster.Health, 3)
			for b := range health {
				health[b] = cluster.Health{Broker: &cluster.Broker{Name: "broker", LogID: uint64(b)}, WorkedAt: at(second)}
			}
			for _, o := range outages {
				if o.node == n && o.from <= second && second < o.to {
					health[o.broker].WorkedAt = at(o.from)
					if second >= o.noticed {
						health[o.broker].FailingSince = at(o.from)
					}
				}
			}
			r.step(health, at(second))
			for _, other := range all {
				if other != r && r.lost == "" {
					other.hear(uint64(n), uint64(second+1), r.status.encode(), at(second))
				}
			}
			if second%5 == 4 {
				states[n] += map[bool]string{true: ".", false: "x"}[r.lost == ""]
			}
		}
	}
	return strings.Join(states, " ")
}

func TestOnlyANodeThatAloneIsImpairedLeaves(t *testing.T) {
	for _, c := range []struct {
		name    string
		outages []outage
		want    string
	}{
		{"one node is cut", []outage{{0, 0, 10, 13, 40}}, "...xxxxx.. .........."},
		{"the only node is cut", []outage{{0, 0, 10, 13, 40}}, ".........."},
		{"a short cut", []outage{{0, 0, 10, 10, 15}}, ".......... .........."},
		{"the other node notices late", []outage{{0, 0, 10, 10, 40}, {1, 0, 10, 30, 40}}, ".......... .........."},
		{"the other node recovers first", []outage{{0, 0, 10, 13, 35}, {1, 0, 10, 13, 30}}, ".......... .........."},
		{"only the other node recovers", []outage{{0, 0, 10, 13, 50}, {1, 0, 10, 13, 30}}, ".......xxx .........."},
		{"the outage spreads", []outage{{0, 0, 10, 13, 50}, {1, 0, 30, 32, 50}}, "...xxx.... .........."},
		{"different brokers", []outage{{0, 0, 10, 13, 40}, {1, 1, 10, 13, 40}}, ".......... .........."},
		{"a third node has both", []outage{{0, 0, 10, 13, 40}, {1, 1, 10, 13, 40}}, "...xxxxx.. ...xxxxx.. .........."},
		{"beside a general outage", []outage{{0, 0, 10, 13, 40}, {0, 1, 0, 0, 50}, {1, 1, 0, 0, 50}}, "...xxxxx.. .........."},
	} {
		if got := runReach(len(strings.Fields(c.want)), c.outages); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

// These are the two statuses in the heartbeats of tests/migrate/testdata/dab92286.
func TestReleasedIdleStatus(t *testing.T) {
	for stored, want := range map[string]bool{"\x00\x00\x01": true, "\x00\x00": false} {
		if s, ok := parseReachStatus([]byte(stored)); !ok || s.idle != want {
			t.Errorf("%x yields %+v, %v", stored, s, ok)
		}
	}
}

func FuzzReachStatus(f *testing.F) {
	f.Add(reachStatus{failing: []uint64{1 << 63}, working: []uint64{1, 2}}.encode())
	f.Add([]byte{0xff, 0xff, 0x7f})
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, ok := parseReachStatus(b); ok {
			if again, ok := parseReachStatus(s.encode()); !ok || !reflect.DeepEqual(s, again) {
				t.Errorf("%v became %v", s, again)
			}
		}
	})
}
