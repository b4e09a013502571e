package admin

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// rosterScript drives a roster that watches one other node.
type rosterScript struct {
	roster
	now    time.Time
	log    []store.NodeRecord
	outage bool
	events []string
}

func (s *rosterScript) step(word string) {
	last := len(s.log) - 1
	id := 7 + uint64(max(last, 0))<<store.RunBits
	switch word {
	case "join", "old":
		s.log = append(s.log, store.NodeRecord{ID: 7 + uint64(last+1)<<store.RunBits, Seen: s.now, Version: 8, HasVersion: word == "old"})
	case "die":
		s.log[last].Fate, s.log[last].Fenced = store.NodeDead, s.now
	case "leave":
		s.log[last].Fate, s.log[last].Fenced = store.NodeLeft, s.now
	case "timeout":
		s.log[last].TimedOut = s.now
	case "heartbeat":
		s.log[last].Seen = s.now
	case "reload":
		s.log[last].Fenced = time.Time{}
	case "backdate":
		s.log[last].Fenced = s.now.Add(-time.Hour)
	case "vanish", "outage":
		s.log, s.outage = nil, word == "outage"
	case "announce", "stopping", "close":
		s.hear(id, &status{Name: "b", Stopping: word != "announce"}, word == "close", s.now)
	case "impaired":
		s.hear(id, &status{NodeReport: NodeReport{Problems: []Problem{health.NodeImpaired.New("")}}}, false, s.now)
	default:
		wait, err := time.ParseDuration(word)
		if err != nil {
			panic(err)
		}
		s.now = s.now.Add(wait)
		for _, change := range s.observe(s.log, !s.outage, s.now) {
			s.events = append(s.events, strings.TrimPrefix(change.what, "another node "))
		}
	}
}

func TestRoster(t *testing.T) {
	for _, c := range []struct{ script, state, events, obstacle string }{
		{"join 1s", "silent", "", ""},
		{"join 1s 9s", "silent", "", "has not announced"},
		{"old 1s", "old", "", "too old"},
		{"announce 1s", "running", "", ""},
		{"announce 7s", "", "", ""},
		{"join leave reload announce 1s 1m", "", "", ""}, // a late announcement
		{"join announce 1s 2h", "silent", "", "no announcement"},
		{"join announce 1s outage 2h", "silent", "", "no announcement"},
		{"join announce 1s vanish 1m", "", "", ""},
		{"join stopping 1s", "stopping", "", ""},
		{"join stopping 1s leave 1s", "", "stopped", ""},
		{"join stopping 1s die 1s", "dead", "died", "dead"},
		{"join announce 1s leave 1s stopping 1s 1m", "", "stopped", ""},
		{"join announce 1s leave 1s 1m", "", "stopped", ""},
		{"old 1s leave 1s", "", "stopped", ""},
		{"old 1s die 1s vanish 59m", "dead", "died", "dead"},
		{"join announce 1s die 1s announce 1s", "dead", "died", "dead"},
		{"join 1s die 1s 61m 1s", "", "died", ""},
		{"join die 1s join leave 1s", "", "", ""}, // history
		{"join 1s die 1s join announce 1s 1s", "running", "died returned", ""},
		{"join 1s die join 1s 1s", "silent", "died returned", ""},
		{"join announce 1s die backdate join 1s", "running", "", ""}, // the table of another queue
		{"join announce 1s leave 1s impaired 1s", "impaired", "", ""},
		{"join impaired 1s leave 1s join announce 1s", "running", "", ""},
		{"join announce 1s 1s timeout 1s heartbeat 1s heartbeat 1s", "running", "timed out", ""},
		{"join announce 1s 1s timeout 1s die 1s", "dead", "died", "dead"},
		{"join timeout announce 1s heartbeat 1s", "running", "", ""},
		{"join close 1s die 1s 1m", "", "stopped", ""}, // its own fence was lost
		{"join impaired 1s leave 1s 1m 1s", "dead", "died", "dead"},
		{"join impaired 1s leave 1s 1m join announce 1s", "running", "died returned", ""},
		{"join impaired 1s leave 1s outage 1m vanish 5s", "impaired", "", "no announcement"},
		{"join impaired 1s leave 1s close 1m", "", "stopped", ""},
		{"join impaired 1s die 1s 1m", "dead", "died", "dead"},
	} {
		s := rosterScript{now: time.Unix(1e9, 0)}
		for word := range strings.FieldsSeq(c.script) {
			s.step(word)
		}

		var state, obstacle string
		for _, e := range s.list(s.now) {
			state += string(e.state(s.now))
			obstacle = e.obstacle(nil, s.now)
		}
		if state != c.state || strings.Join(s.events, " ") != c.events || int(s.deaths) != strings.Count(c.events, "died") {
			t.Errorf("%s: got %q, %q and %d deaths, want %q and %q", c.script, state, s.events, s.deaths, c.state, c.events)
		}
		if !strings.Contains(obstacle, c.obstacle) || (c.obstacle == "") != (obstacle == "") {
			t.Errorf("%s: the obstacle is %q, want %q", c.script, obstacle, c.obstacle)
		}
	}
}

func TestRosterBlamesItsOwnChannel(t *testing.T) {
	now := time.Now()
	if got := new(roster).add(1, now).obstacle(errors.New("denied"), now); got != "this node cannot hear it: denied" {
		t.Errorf("got %q", got)
	}
}

func TestFullRosterPrefersLiveNodes(t *testing.T) {
	var r roster
	var log []store.NodeRecord
	now := time.Now()
	for id := range uint64(peers.MaxNodes) {
		log = append(log, store.NodeRecord{ID: id + 1, Seen: now})
	}
	r.observe(log, true, now)

	const newcomer = 5000
	r.hear(newcomer, &status{}, false, now)
	log[0].Fate = store.NodeDead
	r.observe(log, true, now)
	r.hear(newcomer, &status{}, false, now)

	all := r.list(now)
	if r.ignored != 1 || len(all) != peers.MaxNodes || slices.ContainsFunc(all, func(e rosterEntry) bool { return !e.isAlive() }) {
		t.Errorf("%d nodes are listed and %d ignored; the last is %+v", len(all), r.ignored, all[len(all)-1])
	}
}
