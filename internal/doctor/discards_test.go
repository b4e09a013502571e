package doctor

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

func TestDoctorReportsDiscards(t *testing.T) {
	for _, c := range []struct {
		read, discarded string
		want            string
	}{
		{"2e+06", "1.9e+06", "discarded 95% of the 2000000 messages"},
		{"2e+06", "900000", ""},
		{"500", "500", ""},
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = fmt.Fprintf(w, "# HELP\nrocketmqtt_build_info{} 1\n"+
				"rocketmqtt_rocketmq_discarded_messages_total %s\nrocketmqtt_rocketmq_read_messages_total %s\n",
				c.discarded, c.read)
		}))
		port := config.Port(node.Listener.Addr().(*net.TCPAddr).Port)
		found := examineDiscards(findLocalNode(t.Context(), &config.Config{
			Store:   config.Store{Type: config.StoreRocketMQ, DataDir: t.TempDir()},
			Metrics: config.Metrics{Enabled: true, Address: []string{"127.0.0.1"}, Port: port},
		}).metrics)
		node.Close()
		if (len(found) > 0) != (c.want != "") || (len(found) > 0 && !strings.Contains(found[0].Text, c.want)) {
			t.Errorf("%s of %s discarded: %+v", c.discarded, c.read, found)
		}
	}
}
