//go:build mosquitto || long

package truth

import (
	"net"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

func TestMosquittoHoldsThePort(t *testing.T) {
	in := newInstallation(t)
	_, held, _ := net.SplitHostPort(broker.Start(in.t, broker.Options{Kind: broker.Mosquitto}).TCP)
	for _, exporter := range [][]string{nil, {"--set", "exporterPort=off"}} {
		said := in.says("FAIL  another program holds 127.0.0.1:"+held,
			append([]string{"doctor", "--set", "mqttPort=" + held}, exporter...)...)
		if strings.Contains(said, "was delivered") {
			in.t.Errorf("doctor took mosquitto for the node:\n%s", said)
		}
	}
}
