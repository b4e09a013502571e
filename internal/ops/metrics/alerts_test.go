package metrics

import "testing"

// A node that is well has no alert. Each alert is one of those for Prometheus, in the same words.
func TestAlerts(t *testing.T) {
	well := Snapshot{Store: &Store{DiskFree: 100 << 30, DiskReserve: 1 << 30}, RocketMQ: &RocketMQ{}, Connections: Connections{Limit: 100, Open: 1}}
	if active := Active(&well, &well); len(active) != 0 {
		t.Errorf("a node that is well: %+v", active)
	}
	if Active(nil, nil) != nil {
		t.Error("there is an alert before there is anything to say")
	}
	ill := *numbered()
	ill.Connections.Limit, ill.Store.DiskReserve = ill.Connections.Open, ill.Store.DiskFree
	ill.Sessions.FurthestBehind = 1 << 30
	before := Snapshot{Store: &Store{}, RocketMQ: &RocketMQ{}, Sessions: Sessions{FurthestBehind: 1 << 20}}
	if active, all := len(Active(&ill, &before)), len(Alerts()); active != all-1 { // a disk is full, or nearly
		t.Errorf("%d alerts of %d when all is ill", active, all)
	}
	words := map[string]rule{}
	for _, r := range rules() {
		words[r.name] = r
	}
	for _, a := range Alerts() {
		if r := words[a.Name]; a.Text != r.summary || a.Hint != r.remedy {
			t.Errorf("%s: %q and %q, want %q and %q", a.Name, a.Text, a.Hint, r.summary, r.remedy)
		}
	}
}
