package metrics

import "testing"

// A healthy node has no alerts, and each alert has the same text as its Prometheus rule.
func TestAlerts(t *testing.T) {
	healthy := Snapshot{
		Store: &Store{DiskFree: 100 << 30, DiskReserve: 1 << 30}, RocketMQ: &RocketMQ{}, Connections: Connections{Limit: 100, Open: 1},
	}
	if active := Active(&healthy, &healthy); len(active) != 0 {
		t.Errorf("a healthy node has alerts: %+v", active)
	}
	if Active(nil, nil) != nil {
		t.Error("alerts are active without a snapshot")
	}
	failing := *numbered()
	failing.Connections.Limit, failing.Store.DiskReserve = failing.Connections.Open, failing.Store.DiskFree
	failing.Sessions.FurthestBehind = 1 << 30
	before := Snapshot{Store: &Store{}, RocketMQ: &RocketMQ{}, Sessions: Sessions{FurthestBehind: 1 << 20}}
	// StoreFull and DiskNearlyFull exclude each other
	if active, all := len(Active(&failing, &before)), len(Alerts()); active != all-1 {
		t.Errorf("%d of %d alerts are active when everything has failed", active, all)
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
