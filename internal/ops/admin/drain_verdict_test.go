package admin

import (
	"testing"
	"time"
)

func TestDrainVerdict(t *testing.T) {
	const long = time.Hour
	refusal, working := &Event{}, standing{Working: true}
	var (
		ready     = drainPeer{standing: working, answered: true}
		announced = drainPeer{standing: working}
		silent    = drainPeer{}
		failing   = drainPeer{answered: true}
		full      = drainPeer{answered: true, refusal: refusal}
		atShare   = drainPeer{standing: working, answered: true, refusal: refusal}
		draining  = drainPeer{standing: standing{Working: true, Drain: &Drain{}}, answered: true}
		stopping  = drainPeer{standing: standing{Stopping: true}, answered: true, refusal: refusal}
	)

	for name, c := range map[string]struct {
		others     []drainPeer
		workedFor  time.Duration
		want       drainVerdict
		hasRefuser bool
	}{
		"a ready node":                      {[]drainPeer{silent, failing, ready}, time.Second, drainContinues, false},
		"an answer from before a pause":     {[]drainPeer{ready}, 0, drainPauses, false},
		"only an announcement":              {[]drainPeer{announced, full}, long, drainPauses, false},
		"a full node beside a ready one":    {[]drainPeer{full, ready}, long, drainContinues, false},
		"a ready node that refuses":         {[]drainPeer{ready, atShare}, long, drainEnds, true},
		"only a full node":                  {[]drainPeer{full}, time.Second, drainEnds, true},
		"a shutdown that refuses":           {[]drainPeer{stopping}, long, drainEnds, false},
		"no node":                           {nil, recoveryTime, drainEnds, false},
		"no node, after an outage":          {nil, time.Second, drainPauses, false},
		"a failing node":                    {[]drainPeer{failing}, recoveryTime, drainEnds, false},
		"a failing node, after an outage":   {[]drainPeer{failing}, time.Second, drainPauses, false},
		"only draining nodes":               {[]drainPeer{draining}, time.Second, drainEnds, false},
		"a silent node":                     {[]drainPeer{silent}, reconnectTime, drainEnds, false},
		"a silent node that may yet return": {[]drainPeer{failing, silent}, reconnectTime - 1, drainPauses, false},
	} {
		evidence := drainEvidence{others: c.others, workedFor: c.workedFor, interrupted: c.workedFor == 0}
		if got, refuser := evidence.judge(); got != c.want || (refuser != nil) != c.hasRefuser {
			t.Errorf("%s: got the verdict %d and the refuser %+v", name, got, refuser)
		}
	}
}
