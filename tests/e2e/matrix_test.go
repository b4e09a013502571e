//go:build linux && long

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// parallelEvents is limited by memory, because an event mostly waits, and its apps need about 1 GB.
const parallelEvents = 4

// TestLibraries runs real client libraries through everyday events, on our broker with its defaults
// and on mosquitto. None may be worse off with us, except for those in exceptions. With -v, it
// prints the table. To run one event, use -run 'TestLibraries/^restart$'.
func TestLibraries(t *testing.T) {
	kinds, all := buildApps(t), events()
	checkExceptionNames(t, all, kinds)
	rows := make([][]cell, len(all))

	// t.Parallel would allow only one event or broker for each core.
	var running sync.WaitGroup
	var rocketmq sync.Mutex // a test process has one cluster at a time
	slots := make(chan struct{}, parallelEvents)
	for i, e := range all {
		running.Go(func() {
			if e.onRocketMQ {
				rocketmq.Lock()
				defer rocketmq.Unlock()
			}
			slots <- struct{}{}
			defer func() { <-slots }()
			t.Run(e.name, func(t *testing.T) { rows[i] = compareBrokers(t, e, kinds) })
		})
	}
	running.Wait()
	t.Log(formatTable(all, kinds, rows))
}

// compareBrokers runs an event on both brokers at the same time, and returns a cell for each app.
func compareBrokers(t *testing.T, e *event, kinds []appKind) (row []cell) {
	var ours, theirs []outcome
	var running sync.WaitGroup
	for kind, outcomes := range map[broker.Kind]*[]outcome{broker.Rocketmqtt: &ours, broker.Mosquitto: &theirs} {
		running.Go(func() {
			t.Run(string(kind), func(t *testing.T) { *outcomes = runEvent(startSite(t, kind, e, kinds)) })
		})
	}
	running.Wait()
	if ours == nil || theirs == nil {
		t.Fatal("the event has not run on both brokers")
	}

	for i, k := range kinds {
		c := cell{ours[i], theirs[i]}
		row = append(row, c)
		if !c.ours.isRight() || !c.theirs.isRight() {
			t.Logf("%s %s\nrocketmqtt: %q %s\nmosquitto:  %q %s",
				c.symbol(), k.name(), c.ours.faults, c.ours.history, c.theirs.faults, c.theirs.history)
		}
		checkAgainstExceptions(t, e.name, k.name(), c.isWorse())
	}
	return row
}

// runEvent returns the outcome of each app. It fails the test if the outcomes prove nothing.
func runEvent(s *site) []outcome {
	e := s.event
	if e.startsWell(s.isMosquitto()) {
		for i, o := range s.judge(0, nil) {
			if !o.isRight() {
				s.t.Fatalf("before the event, %s %q: %s", s.apps[i].name(), o.faults, o.history)
			}
		}
	}
	s.firstRound = s.backEnd.awaitGap(s.t)
	if e.happen != nil {
		e.happen(s)
	}
	outcomes := s.judge(e.watchFor, e.check)
	if s.isMosquitto() {
		checkReference(s, outcomes)
	}
	return outcomes
}

// startsWell reports whether all apps must be right before the event. If a setting hinders them
// from the start, that is the event, and it is judged like any other.
func (e *event) startsWell(isMosquitto bool) bool {
	if slices.Contains(e.forbidden, "status") || slices.Contains(e.forbidden, "commands") {
		return false
	}
	return e.happen != nil || isMosquitto
}

// checkReference makes sure that mosquitto sets a standard. If an app, the broker or a check were
// broken, no cell could be worse.
func checkReference(s *site, outcomes []outcome) {
	var stopped []string
	for i, a := range s.apps {
		if a.reconnects && !outcomes[i].works() {
			stopped = append(stopped, a.name())
		}
	}
	// One app may lose a race in its library. A broken app would fail with both MQTT versions.
	if len(stopped) > 1 && !s.event.harsh {
		s.t.Errorf("even on mosquitto, %q no longer work", stopped)
	}

	passes := func(o outcome) bool {
		return !slices.ContainsFunc(o.faults, func(fault string) bool { return fault != isNotOnline })
	}
	if !slices.ContainsFunc(outcomes, passes) {
		s.t.Error("even on mosquitto, no app gets through the event")
	}
}

// cell is one app after one event, on both brokers.
type cell struct{ ours, theirs outcome }

func (c cell) isWorse() bool { return c.ours.isWorseThan(c.theirs) }

const legend = "= right on both brokers, + better than on mosquitto, - worse, x equally wrong"

func (c cell) symbol() string {
	switch {
	case c.isWorse():
		return "-"
	case c.theirs.isWorseThan(c.ours):
		return "+"
	case c.ours.isRight():
		return "="
	}
	return "x"
}

// formatTable leaves out the events that have not run.
func formatTable(all []*event, kinds []appKind, rows [][]cell) string {
	var table strings.Builder
	fmt.Fprintf(&table, "%s\n%28s", legend, "")
	for _, k := range kinds {
		fmt.Fprintf(&table, " %s", k.name())
	}
	totals := map[string]int{}
	for i, row := range rows {
		if row != nil {
			fmt.Fprintf(&table, "\n%-28s", all[i].name)
		}
		for j, c := range row {
			fmt.Fprintf(&table, " %-*s", len(kinds[j].name()), c.symbol())
			totals[c.symbol()]++
		}
	}
	fmt.Fprintf(&table, "\n%d right on both, %d better, %d worse, %d equally wrong", totals["="], totals["+"], totals["-"], totals["x"])
	return table.String()
}
