package node

import (
	"net"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

func TestConsoleHost(t *testing.T) {
	mask := net.CIDRMask(8, 32)
	interfaces := []net.Addr{&net.IPNet{IP: net.IP{127, 0, 0, 1}, Mask: mask}, &net.IPNet{IP: net.IP{192, 0, 2, 1}, Mask: mask}}
	for _, c := range []struct{ listen, label, cert, want string }{
		{"localhost ::1", "192.0.2.2", "", ""},
		{"127.0.0.1 a.example", "192.0.2.2", "", "a.example"},
		{"*", "192.0.2.2", "", "192.0.2.2"},
		{"*", "mqtt-1", "", "192.0.2.1"},
		{"0.0.0.0", "127.0.0.1", "", "192.0.2.1"},
		{"*", "", "c.pem", "host"},
	} {
		var cfg config.Config
		cfg.Console.Address, cfg.Console.CertFile, cfg.Cluster.LocalAddress = strings.Fields(c.listen), c.cert, c.label
		if got := consoleHost(&cfg, interfaces, "host"); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
