package main

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/load"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

func TestRepeatDisturbed(t *testing.T) {
	for _, c := range []struct {
		stolen []float64 // by attempt
		kept   float64
		noted  bool
	}{
		{[]float64{0.1}, 0.1, false},
		{[]float64{0.11, 0.02}, 0.02, false},
		{[]float64{0.4, 0.2, 0.3}, 0.2, true},
	} {
		b, runs := &bench{attempts: 3, began: time.Now()}, 0
		s, k, results := lightScenario(20), peer.Node(), newTable(nil)
		results.scenario(s)
		b.runAndRecord(results, s, k, 0, func() (*outcome, error) {
			return repeatDisturbed(b, func() (*outcome, error) {
				runs++
				return &outcome{stolen: c.stolen[runs-1], faults: load.Faults{Lost: 1}}, nil
			})
		})
		o, notes := results.outcomes[s.name][k.Name][0], results.notes[s.name]
		if o.stolen != c.kept || o.attempts != len(c.stolen) || o.faults.Lost != uint64(runs) || (len(notes) > 0) != c.noted {
			t.Errorf("%v: kept %v of %d attempts, with %+v and notes %q", c.stolen, o.stolen, o.attempts, o.faults, notes)
		}
	}
}

func TestMeterSubtractsCounters(t *testing.T) {
	m := meter{
		begin: usage{wakeups: 100, written: 50, machine: peer.MachineTimes{Stolen: 10, Total: 100}},
		end:   usage{wakeups: 130, written: 250, machine: peer.MachineTimes{Stolen: 60, Total: 300}},
	}
	if o := m.outcome(10, time.Second); o.stolen != 0.25 || o.wakeups != 3 || o.written != 20 {
		t.Error(o.stolen, o.wakeups, o.written)
	}
}
