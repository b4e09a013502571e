package mirror

import (
	"testing"
	"time"
)

func TestPruneKeepsWhatIsInUse(t *testing.T) {
	m := &Mirror{Limits: Limits{Topics: 8, Needs: 8}, topics: map[uint64]record{}, needs: map[string]Need{}, phase: Steady}
	kept := map[string]bool{"expired": false, "present": true, "changed": true, "needed": true, "unconfirmed": true}
	for name := range kept {
		m.Receive(Topic{Name: name, In: true}, Message{Sum: 1}, Local{})
	}
	m.Mark("needed", Missed)
	m.Accept(Topic{Name: "unconfirmed", TwoWay: true}, Change{Sum: 2}, time.Unix(1, 0))
	if !m.WantsPrune() {
		t.Error("a table that is half full is not pruned")
	}
	m.Prune()
	if m.WantsPrune() {
		t.Error("the table is pruned again without new topics")
	}
	m.Keep("present")
	m.Receive(Topic{Name: "changed", In: true}, Message{Sum: 2}, Local{})
	m.Prune()
	for name, want := range kept {
		if got := m.get(name).sum != 0; got != want {
			t.Errorf("%s: kept is %v", name, got)
		}
	}
}
