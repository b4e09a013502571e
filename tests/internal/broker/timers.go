package broker

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Timers holds the failure detection settings. All nodes of a test must use the same ones.
type Timers []string

// NoFailover returns timers for a test in which no node fails. No matter how busy the machine is,
// no node is declared dead and there are no forced takeovers.
func NoFailover() Timers { return Timers{"nodeTimeout=5m", "sessionHandoffTimeout=15s"} }

// Failover returns timers for a test that waits for a node to be declared dead. NodeTimeout returns
// how long that takes.
func Failover() Timers {
	return Timers{"nodeHeartbeatInterval=" + (NodeTimeout() / 6).String(), "nodeTimeout=" + NodeTimeout().String()}
}

// NodeTimeout returns the value of nodeTimeout that Failover sets. The long tests use the
// production default.
func NodeTimeout() time.Duration {
	if testutil.Long {
		return 6 * time.Second
	}
	return 3 * time.Second
}
