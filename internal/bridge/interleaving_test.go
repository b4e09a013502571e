//go:build !race

package bridge

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/bridge/mirror"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// maxEvents is the number of changes and faults in an interleaving.
const maxEvents = 3

// expectation is what the rules in docs/reference/bridges.md allow at the end.
type expectation struct {
	events byte
	// The values that may win, as bit sets: the last change on each side, and any others.
	ours, theirs, others byte
	agreed               byte // the value at the last rest, until it is changed
	oursWins             bool // both changes were made during the same outage
	mayDiffer, mayRepeat bool
}

// transition is a step of the relay, a change or a fault.
type transition struct {
	name       string
	isPossible func(*world) bool
	do         func(*world)
}

func always(*world) bool        { return true }
func isConnected(w *world) bool { return w.connected }
func isQuiet(w *world) bool     { return w.connected && len(w.in) == 0 }

var relaySteps = []transition{
	{"connect", func(w *world) bool { return !w.connected }, (*world).connect},
	{"take", func(w *world) bool { return len(w.untaken) > 0 }, (*world).take},
	{"send", func(w *world) bool { return w.connected && len(w.outbox.queued) > 0 && !w.awaitsAck() }, (*world).send},
	{"acknowledge", (*world).awaitsAck, (*world).acknowledge},
	{"receive", func(w *world) bool { return w.connected && len(w.in) > 0 && !w.in[0].afterAck }, (*world).receive},
	{"calm", isQuiet, func(w *world) { w.advance(answerCalm) }},
	{"tick", isConnected, (*world).tick},
	{"end", func(w *world) bool { return isQuiet(w) && !w.sync.resync.inBacklog }, func(w *world) { w.advance(answerEnd) }},
	{"recall", func(w *world) bool { return w.connected && w.synced.mirror.Doubts(mirror.Restored) }, (*world).recall},
}

var events = []transition{
	{"SET HERE", always, func(w *world) { w.change(true, value(1+w.events)) }},
	{"CLEAR HERE", func(w *world) bool { return w.here.value != 0 }, func(w *world) { w.change(true, 0) }},
	{"SET THERE", always, func(w *world) { w.change(false, value(1+w.events)) }},
	{"CLEAR THERE", func(w *world) bool { return w.there != 0 }, func(w *world) { w.change(false, 0) }},
	{"CUT", isConnected, func(w *world) {
		w.mayRepeat = w.mayRepeat || (w.qos == 0 && w.outbox.len()+len(w.untaken) > 0)
		w.cut()
	}},
	{"CRASH", always, func(w *world) { w.restart(mirror.Crashed, downtime{}) }},
	{"EDIT", always, func(w *world) { w.restart(mirror.Stopped, downtime{edited: true}) }},
	{"REWIND", always, func(w *world) { w.replaceBacklog(w.log) }},
	{"DISCARD", always, func(w *world) { w.replaceBacklog(nil) }},
	{"BACKUP", func(w *world) bool { return w.backup == nil && w.events < maxEvents }, func(w *world) { w.backup = w.clone() }},
	{"RESTORE", func(w *world) bool { return w.backup != nil }, func(w *world) {
		// The restored value comes back only if the remote broker shows no newer one.
		w.oursWins = false
		if !w.shows() || w.there == w.backup.there {
			w.others |= 1 << w.backup.here.value
		}
		// Only a backup from an outage has the remote values.
		if w.backup.connected || w.here != w.backup.here || w.there != w.backup.there {
			w.others |= 1 << w.there
		}
		w.restore()
	}},
}

func (w *world) change(isLocal bool, v value) {
	w.agreed = 0
	if isLocal {
		w.ours, w.oursWins = 1<<v, !w.connected
		w.changeHere(v)
	} else {
		w.theirs, w.oursWins = 1<<v, w.oursWins && !w.connected && w.there != w.here.value
		w.changeThere(v)
	}
}

func (w *world) check() (problem string) {
	allowed := w.agreed | w.ours | w.theirs | w.others
	if w.oursWins {
		allowed = w.ours
	}
	switch m := w.synced.mirror; {
	case w.mayDiffer:
	case w.here.value != w.there:
		return "the brokers differ"
	case allowed&(1<<w.there) == 0:
		return "the wrong value has won"
	case w.repeats && !w.mayRepeat && (w.ours == 0 || w.theirs == 0):
		return "a value was delivered again"
	case m.Doubts(^mirror.Doubt(0)) || m.Need(onlyTopic) != 0 || m.Phase() != mirror.Steady,
		w.outbox.len() > 0 || len(w.sync.changes) > 0:
		return "work is left over"
	}
	return ""
}

// worldKey identifies a world, apart from the time.
type worldKey struct {
	plain
	out          [6]messageKey
	in           [6]packet
	untaken, log [1 + maxEvents]value
	lengths      [7]byte
	scanned      byte  // the rules, plus one; 0 without a scan
	displaced    value // plus one, or 0
	flags        [5]bool
	mirror       mirror.Summary
	backup       *world
}

type messageKey struct {
	value                                      value
	own, retain, dup, sent, resent, fromOutage bool
}

func (w *world) key() worldKey {
	y := &w.sync.resync
	k := worldKey{plain: w.plain, mirror: w.synced.mirror.Summarize(onlyTopic), backup: w.backup}
	for i, m := range w.out() {
		fromOutage := w.connected && y.inBacklog && m.arrived.Before(w.sync.conn.began)
		k.out[i] = messageKey{valueIn(m.Payload), m.own, m.Retain, m.Dup, !m.sentAt.IsZero(), m.resent, fromOutage}
	}
	copy(k.in[:len(w.in)], w.in)
	copy(k.untaken[:], w.untaken)
	copy(k.log[:], w.log)
	for i, n := range [...]int{
		len(w.outbox.queued), len(w.outbox.flight), len(w.in), len(w.untaken), len(w.log), len(y.differing), len(y.probes.active),
	} {
		k.lengths[i] = byte(n)
	}

	if y.scan != nil {
		k.scanned = byte(y.scan.rule + 1)
	}
	if m := y.displaced.byTopic[onlyTopic]; m != nil {
		k.displaced = valueIn(m.Payload) + 1
	}
	k.flags = [...]bool{
		w.connected && y.inBacklog, w.sync.recall.done, w.sync.isStale() && w.lastCalm.Before(y.lastSeen),
		slices.ContainsFunc(y.probes.active, func(p probe) bool { return p.answered }),
		y.checkNeeds && w.synced.mirror.Need(onlyTopic) != 0,
	}
	return k
}

type search struct {
	t        *testing.T
	finished map[worldKey]bool // false for the states on the current path
	path     []string
	reported map[string]bool
	worlds   []*world // one per element of path, reused to save allocations
}

func (s *search) report(w *world, problem string) {
	key := fmt.Sprint(slices.DeleteFunc(slices.Clone(s.path), func(name string) bool { return name == strings.ToLower(name) }))
	if !s.reported[key] && len(s.reported) < 7 {
		s.reported[key] = true
		s.t.Errorf("%s (%d here, %d there): %s", problem, w.here.value, w.there, strings.Join(s.path, ", "))
	}
}

// try visits the results of the steps, and reports whether any step has had an effect.
func (s *search) try(w *world, from worldKey, steps []transition) (moved bool) {
	if len(s.worlds) < len(s.path) {
		s.worlds = append(s.worlds, w.clone())
	}
	for _, one := range steps {
		if !one.isPossible(w) {
			continue
		}
		next := w.copyTo(s.worlds[len(s.path)-1])
		one.do(next)
		next.allowLimits()
		if next.events == maxEvents {
			next.log, next.backup = nil, nil
		}

		if key := next.key(); key != from {
			s.path, moved = append(s.path, one.name), true
			s.visit(next, key)
			s.path = s.path[:len(s.path)-1]
		}
	}
	return moved
}

func (s *search) visit(w *world, key worldKey) {
	if finished, found := s.finished[key]; found {
		if !finished {
			s.report(w, "the relay never comes to rest")
		}
		return
	}
	s.finished[key] = false
	defer func() { s.finished[key] = true }()
	if !s.try(w, key, relaySteps) {
		if problem := w.check(); problem != "" {
			s.report(w, problem)
		}
		if w.here.value != w.there {
			return
		}
		w.expectation, w.repeats = expectation{events: w.events, agreed: 1 << w.there}, false
	}
	w.events++
	if w.events <= maxEvents {
		s.try(w, key, events)
	}
}

// allowLimits applies the limits that the guide lists.
func (w *world) allowLimits() {
	m := w.synced.mirror
	// A remote deletion that no session has queued does not remove a value that was published here,
	// or any value while the bridge is stale.
	if w.qos == 0 && len(w.in) == 0 && w.there == 0 && w.here.value != 0 && !w.isOurs {
		w.mayDiffer = w.mayDiffer || (!w.here.incoming && m.Need(onlyTopic) != mirror.Missed)
		if m.Doubts(mirror.Stale) {
			w.others |= 1 << w.here.value
		}
	}
	// A copy conflicts with a remote change like any other change that is on its way.
	if out := w.out(); len(out) > 0 && out[0].own &&
		((out[0].Dup && (!w.connected || w.sync.resync.inBacklog)) || (len(w.in) > 0 && m.Phase() >= mirror.Comparing)) {
		w.others |= 1 << valueIn(out[0].Payload)
	}
}

// allowRestart covers a restart, which may repeat a value, and makes the bridge forget a conflict
// that it was settling.
func (w *world) allowRestart(stale bool) {
	w.mayRepeat = true
	if w.shows() || !w.isOurs || (len(w.in) == 0 && !w.here.incoming) {
		return
	}
	w.mayDiffer, w.oursWins = w.mayDiffer || (w.there != 0 && !stale), false
	w.others |= 1 << w.here.value
	for _, p := range w.in {
		w.others |= 1 << p.value
	}
}

// settle returns the world after more of the relay's steps than one change needs.
func (w *world) settle() *world {
	const rounds = 20
	for _, one := range slices.Repeat(relaySteps, rounds) {
		if one.isPossible(w) {
			w = w.clone()
			one.do(w)
		}
	}
	return w
}

// TestInterleavings tries every order of a few changes and faults, and of the relay's steps.
func TestInterleavings(t *testing.T) {
	for _, v := range testutil.Sample(1, []variant{{1, false}, {1, true}, {0, false}, {0, true}, {2, false}, {2, true}}) {
		t.Run(fmt.Sprintf("%+v", v), func(t *testing.T) {
			t.Parallel()
			s := &search{t: t, finished: map[worldKey]bool{}, reported: map[string]bool{}}
			for _, isLocal := range []bool{true, false} {
				for _, connected := range []bool{true, false} {
					w := newWorld(v)
					w.change(isLocal, 1)
					w = w.settle()
					w.expectation = expectation{agreed: 1 << 1}
					if !connected {
						w.cut()
					}
					s.path = []string{fmt.Sprintf("from here: %v, connected: %v", isLocal, connected)}
					s.visit(w, w.key())
				}
			}
			t.Log(len(s.finished), "states")
		})
	}
}
