package doctor

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// Doctor learns of a drain from the API, or else from /readyz.
func TestDrainIsNoFailure(t *testing.T) {
	drain := &admin.Drain{Keep: 3}
	exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, admin.DrainingText+": "+drain.Text(), http.StatusServiceUnavailable)
	}))
	defer exporter.Close()
	_, port, _ := net.SplitHostPort(exporter.Listener.Addr().String())
	cfg := configWithFreePorts(t, "exporterPort="+port)

	for _, overview := range []*admin.Overview{{Drain: drain}, nil} {
		n := &localNode{cfg: cfg, overview: overview, metrics: map[string]float64{}, socketErr: net.ErrClosed}
		found, ready := n.examineHealth(t.Context())
		if !ready || found[0].Level != 0 || !strings.Contains(found[0].Text, "all but 3 devices") {
			t.Errorf("got the findings %+v", found)
		}
	}
}
