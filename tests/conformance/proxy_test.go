//go:build long

package conformance

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
)

func TestThroughProxy(t *testing.T) {
	h := rocketmqtest.StartHosted(t)
	runOnRocketMQ(t, h.Cluster, append(h.Settings(), "systemTopicPrefix="+h.Provision(t, "conf"), "staticFirstTopics=conf")...)
}
