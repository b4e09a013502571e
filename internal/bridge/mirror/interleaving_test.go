//go:build !race

package mirror

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// maxEvents is the number of changes and faults in an interleaving.
const maxEvents = 3

// expectation is what the rules in docs/guides/bridges.md allow at the end.
type expectation struct {
	events int
	// The values that may win, as bit sets: the last change on each side, and any others.
	ours, theirs, others uint
	agreed               uint // the value at the last rest, until it is changed
	oursWins             bool // both changes were made during the same outage
	mayDiffer, mayRepeat bool
}

type step struct {
	name string
	do   func(*world) bool
}

var relaySteps = []step{
	{"connect", (*world).connect},
	{"send", (*world).send},
	{"acknowledge", (*world).acknowledge},
	{"receive", (*world).receive},
	{"calm", (*world).calm},
	{"compare", (*world).compareNeeds},
	{"next phase", (*world).nextPhase},
}

var events = []step{
	{"SET HERE", func(w *world) bool { return w.change(true, uint64(1+w.events)) }},
	{"CLEAR HERE", func(w *world) bool { return w.here.Sum != 0 && w.change(true, 0) }},
	{"SET THERE", func(w *world) bool { return w.change(false, uint64(1+w.events)) }},
	{"CLEAR THERE", func(w *world) bool { return w.there != 0 && w.change(false, 0) }},
	{"CUT", func(w *world) bool { return w.connected && w.fault(w.cut, false) }},
	{"CRASH", func(w *world) bool { return w.fault(func() { w.restart(Crashed, false) }, true) }},
	{"EDIT", func(w *world) bool { return w.fault(func() { w.restart(Stopped, true) }, true) }},
	{"REWIND", func(w *world) bool { return w.fault(func() { w.replaceBacklog(w.log) }, true) }},
	{"DISCARD", func(w *world) bool { return w.fault(func() { w.replaceBacklog(nil) }, true) }},
	{"BACKUP", func(w *world) bool {
		isFirst := w.backup == nil
		w.backup = w.clone()
		return isFirst && w.events < maxEvents
	}},
	{"RESTORE", func(w *world) bool {
		if w.backup == nil {
			return false
		}
		// The restored value comes back only if the remote broker shows no newer one.
		w.oursWins = false
		if !w.shows() || w.there == w.backup.there {
			w.others |= 1 << w.backup.here.Sum
		}
		// Only a backup from an outage has the remote values.
		if w.backup.connected || w.here != w.backup.here || w.there != w.backup.there {
			w.others |= 1 << w.there
		}
		return w.fault(w.restore, true)
	}},
}

func (w *world) change(isLocal bool, sum uint64) bool {
	w.agreed = 0
	if isLocal {
		w.ours, w.oursWins = 1<<sum, !w.connected
		w.changeHere(sum)
	} else {
		w.theirs, w.oursWins = 1<<sum, w.oursWins && !w.connected && w.there != w.here.Sum
		w.changeThere(sum)
	}
	return true
}

func (w *world) fault(do func(), mayRepeat bool) bool {
	w.mayRepeat = w.mayRepeat || mayRepeat || (w.qos0 && len(w.out) > 0)
	do()
	return true
}

func (w *world) check() (problem string) {
	allowed := w.agreed | w.ours | w.theirs | w.others
	if w.oursWins {
		allowed = w.ours
	}
	switch {
	case w.mayDiffer:
	case w.here.Sum != w.there:
		return "the brokers differ"
	case allowed&(1<<w.there) == 0:
		return "the wrong value has won"
	case w.repeats && !w.mayRepeat && (w.ours == 0 || w.theirs == 0):
		return "a value was delivered again"
	case w.m.doubt != 0 || len(w.m.needs) > 0:
		return "work is left over"
	}
	return ""
}

// state identifies a world, apart from the time.
type state struct {
	plain
	out, in, log     [6]packet
	lengths          [3]int
	record           record
	need             Need
	doubt, resolving Doubt
	phase, next      Phase
	snapshots        int
	flags            [3]bool
	backup           *world
}

func (w *world) state() state {
	m := w.m
	s := state{
		plain: w.plain, lengths: [...]int{len(w.out), len(w.in), len(w.log)}, record: m.get(both.Name), need: m.Need(both.Name),
		doubt: m.doubt, resolving: m.resolving, phase: m.phase, next: m.next, snapshots: m.snapshots, backup: w.backup,
	}
	copy(s.out[:], w.out)
	copy(s.in[:], w.in)
	copy(s.log[:], w.log)
	s.flags = [...]bool{m.hasData, m.AwaitsCalm(), m.isUnconfirmed(s.record)}
	s.record.acceptedAt = 0
	return s
}

type search struct {
	t        *testing.T
	finished map[state]bool // false for the states on the current path
	path     []string
	reported map[string]bool
}

func (s *search) report(w *world, problem string) {
	key := fmt.Sprint(slices.DeleteFunc(slices.Clone(s.path), func(name string) bool { return name == strings.ToLower(name) }))
	if !s.reported[key] && len(s.reported) < 7 {
		s.reported[key] = true
		s.t.Errorf("%s (%d here, %d there): %s", problem, w.here.Sum, w.there, strings.Join(s.path, ", "))
	}
}

func (s *search) try(w *world, steps []step) (possible bool) {
	for _, one := range steps {
		if next := w.clone(); one.do(next) {
			s.path, possible = append(s.path, one.name), true
			s.visit(next)
			s.path = s.path[:len(s.path)-1]
		}
	}
	return possible
}

func (s *search) visit(w *world) {
	w.allowLimits()
	if w.events == maxEvents {
		w.log, w.backup = nil, nil
	}
	key := w.state()
	if finished, found := s.finished[key]; found {
		if !finished {
			s.report(w, "the relay never comes to rest")
		}
		return
	}
	s.finished[key] = false
	defer func() { s.finished[key] = true }()
	if !s.try(w, relaySteps) {
		if problem := w.check(); problem != "" {
			s.report(w, problem)
		}
		if w.here.Sum != w.there {
			return
		}
		w.expectation, w.repeats = expectation{events: w.events, agreed: 1 << w.there}, false
	}
	w.events++
	if w.events <= maxEvents {
		s.try(w, events)
	}
}

// allowLimits applies the limits that the guide lists.
func (w *world) allowLimits() {
	// A remote deletion that no session has queued does not remove a value that was published here,
	// or any value while the bridge is stale.
	if w.qos0 && len(w.in) == 0 && w.there == 0 && w.here.Sum != 0 && !w.isOurs {
		w.mayDiffer = w.mayDiffer || (!w.here.Incoming && w.m.Need(both.Name) != Missed)
		if w.m.Doubts(Stale) {
			w.others |= 1 << w.here.Sum
		}
	}
	// A copy conflicts with a remote change like any other change that is on its way.
	if len(w.out) > 0 && w.out[0].isCopy &&
		((w.out[0].sent && (!w.connected || w.inBacklog)) || (len(w.in) > 0 && w.m.Phase() >= Comparing)) {
		w.others |= 1 << w.out[0].sum
	}
}

// allowRestart covers a restart that makes the bridge forget a conflict that it was settling.
func (w *world) allowRestart(stale bool) {
	if w.shows() || !w.isOurs || (len(w.in) == 0 && !w.here.Incoming) {
		return
	}
	w.mayDiffer, w.oursWins = w.mayDiffer || (w.there != 0 && !stale), false
	w.others |= 1 << w.here.Sum
	for _, p := range w.in {
		w.others |= 1 << p.sum
	}
}

// TestInterleavings tries every order of a few changes and faults, and of the relay's steps.
func TestInterleavings(t *testing.T) {
	for _, v := range []variant{{}, {hides: true}, {qos0: true}, {qos0: true, hides: true}, {qos2: true}, {qos2: true, hides: true}} {
		t.Run(fmt.Sprintf("%+v", v), func(t *testing.T) {
			t.Parallel()
			s := &search{t: t, finished: map[state]bool{}, reported: map[string]bool{}}
			for _, isLocal := range []bool{true, false} {
				for _, connected := range []bool{true, false} {
					w := &world{variant: v, m: Load(Saved{}, Stopped), now: time.Unix(1, 0)}
					w.restart(Stopped, true)
					w.change(isLocal, 1)
					for slices.ContainsFunc(relaySteps, func(one step) bool { return one.do(w) }) {
						w = w.clone()
					}
					w.expectation, w.connected = expectation{agreed: 1 << 1}, connected
					s.path = []string{fmt.Sprintf("from here: %v, connected: %v", isLocal, connected)}
					s.visit(w)
				}
			}
			t.Log(len(s.finished), "states")
		})
	}
}
