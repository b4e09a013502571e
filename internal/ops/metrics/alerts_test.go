package metrics

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/server"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

// A healthy node has no alerts, and each alert has the same text as its Prometheus rule.
func TestAlerts(t *testing.T) {
	healthy := Sources{
		Store: &local.Stats{DiskFree: 3 << 29, DiskReserve: 1 << 30}, RocketMQ: &RocketMQ{}, Server: server.Stats{Limit: 100, Open: 1},
	}
	if active := Active(healthy.Snapshot(), healthy.Snapshot()); len(active) != 0 {
		t.Errorf("a healthy node has alerts: %+v", active)
	}
	if Active(nil, nil) != nil {
		t.Error("alerts are active without a snapshot")
	}
	failing, _ := numberedSources()
	failing.Server.Limit, failing.Store.NearlyFull = failing.Server.Open, true
	before := Sources{Store: &local.Stats{}, RocketMQ: &RocketMQ{}}
	// StoreFull and DiskNearlyFull exclude each other
	if active, all := len(Active(failing.Snapshot(), before.Snapshot())), len(alerts()); active != all-1 {
		t.Errorf("%d of %d alerts are active when everything has failed", active, all)
	}
	words := map[string]rule{}
	for _, r := range rules() {
		words[r.name] = r
	}
	for _, a := range alerts() {
		if r := words[a.Name]; a.Text != r.summary || a.Hint != r.remedy {
			t.Errorf("%s: %q and %q, want %q and %q", a.Name, a.Text, a.Hint, r.summary, r.remedy)
		}
	}
}
