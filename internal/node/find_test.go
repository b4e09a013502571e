package node

import (
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestFindNodeUsesTheListenersAddress(t *testing.T) {
	addr, _, err := FindNode(configWithFreePorts(t, "mqttBindAddress=127.0.0.2"))
	testutil.Must(t, err)
	if !strings.HasPrefix(addr, "127.0.0.2:") {
		t.Errorf("got %s, want the address in mqttBindAddress", addr)
	}
}
