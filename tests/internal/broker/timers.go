package broker

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Timers are settings of failure detection. All nodes of a test must have the same ones.
type Timers []string

// NoFailover is for a test in which no node fails. However busy the machine is, no node is declared
// dead and no session is taken over by force.
func NoFailover() Timers { return Timers{"nodeTimeout=5m", "sessionHandoffTimeout=15s"} }

// Failover is for a test that waits until a node is declared dead, which takes NodeTimeout.
func Failover() Timers {
	return Timers{"nodeHeartbeatInterval=" + (NodeTimeout() / 6).String(), "nodeTimeout=" + NodeTimeout().String()}
}

// NodeTimeout returns the nodeTimeout of Failover. The long tests use the production default.
func NodeTimeout() time.Duration {
	if testutil.Long {
		return 6 * time.Second
	}
	return 3 * time.Second
}
