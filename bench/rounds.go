package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

// compareBrokers measures standalone rocketmqtt and the other brokers, and adds a part to r. It
// stops early if the time budget runs out or the user interrupts it.
func (b *bench) compareBrokers(ctx context.Context, r *results, all []scenario) error {
	kinds, err := selectKinds(r.options.brokers)
	if err != nil {
		return err
	}
	t := newTable(kinds)
	t.machine, err = b.prepare(r.options, kinds)
	if err != nil {
		return err
	}
	r.parts = append(r.parts, t)

	ctx, cancel := context.WithTimeout(ctx, r.options.budget)
	defer cancel()
	for round := range r.options.rounds {
		try := b.newRound(kinds)
		for _, s := range all {
			t.scenario(s)
			if s.stores > 0 {
				b.measureDisk(t, s)
			}
			for i := range kinds {
				if ctx.Err() != nil {
					return nil
				}
				if k := kinds[(i+round)%len(kinds)]; s.runsOn(k) {
					b.runAndRecord(t, s, k, round, func() (*outcome, error) { return try(s, k) })
				}
			}
			r.checkpoint()
		}
	}
	t.finished = true
	r.checkpoint()
	return nil
}

// newRound returns a function that measures a scenario on one of the given brokers. Its first call
// for a scenario at rest observes all brokers, and later calls reuse that observation.
func (b *bench) newRound(kinds []peer.Kind) func(scenario, peer.Kind) (*outcome, error) {
	resting := slices.DeleteFunc(slices.Clone(kinds), func(k peer.Kind) bool { return k.Only != nil })
	observe := sync.OnceValues(func() (restOutcomes, error) { return b.tryAtRest(resting...) })
	return func(s scenario, k peer.Kind) (*outcome, error) {
		if s.atRest == nil {
			return b.try(s, k)
		}
		outcomes, err := observe()
		if err != nil {
			return nil, err
		}
		return outcomes.outcomeFor(s, slices.IndexFunc(resting, func(other peer.Kind) bool { return other.Name == k.Name })), nil
	}
}

// try runs a scenario against a new process of a broker.
func (b *bench) try(s scenario, k peer.Kind) (*outcome, error) {
	if s.tls {
		k = k.WithTLS()
	}
	return repeatDisturbed(b, func() (_ *outcome, err error) {
		p, err := peer.Start(k, b.programs, b.base)
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, p.Discard()) }()
		return s.run(b, p)
	})
}

// runAndRecord runs one scenario against one broker and adds the outcome to the table. A failure
// becomes a note in the report and does not stop the benchmark.
func (b *bench) runAndRecord(t *table, s scenario, k peer.Kind, round int, run func() (*outcome, error)) {
	name := fmt.Sprintf("%s in round %d", k.Name, round+1)
	out, err := run()
	if err != nil {
		t.note(s, name+": "+firstLine(err))
		b.progressf("%d %-14s %-16s failed: %v", round+1, s.name, k.Name, err)
		return
	}
	out.round = round + 1
	t.add(s, k, out)
	if note := describeDisturbance(name, out); note != "" {
		t.note(s, note)
	}
	b.progressf("%d %-14s %-16s %s %s, CPU %s µs, %s wake-ups, generator %s, others %s, stolen %s%s",
		out.round, s.name, k.Name, number(out.value), s.unit.name, number(out.perMsg), number(out.wakeups),
		percent(out.generator), percent(out.others), percent(out.stolen), faultText(out.faults))
}

// progressf prints a line that starts with the minutes and seconds since the command began.
func (b *bench) progressf(format string, args ...any) {
	seconds := int(time.Since(b.began).Seconds())
	fmt.Fprintf(os.Stderr, "%02d:%02d %s\n", seconds/60, seconds%60, fmt.Sprintf(format, args...))
}

func firstLine(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line
}
