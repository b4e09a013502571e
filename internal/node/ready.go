package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// readyAttrs returns the fields of the "ready" log line, which both people and scripts read.
func (n *Node) readyAttrs() []any {
	args := n.listenerAttrs()
	if n.metrics != nil {
		args = append(args, "metrics", n.metrics.String())
		if n.cfg.HealthIsLocalOnly() {
			args = append(args, "hint", "health checks are only reachable from this machine; set exporterAddress=* to expose them")
		}
	}
	if n.console.addr != nil {
		args = append(args, "console", n.consoleURL())
	}
	if n.rocketmq != nil {
		args = append(args, "namesrv", strings.Join(n.cfg.RocketMQ.NameServers, ";"), "systemTopicPrefix", n.cfg.Cluster.SystemTopicPrefix)
	}
	_, promise := n.describeDurability()
	if n.cfg.Store.Persistence {
		args = append(args, "data", n.cfg.Store.DataDir)
	}
	return append(args, "sessions", n.store.CountSessions(), "promise", promise)
}

// describeDurability reports whether an acknowledged message survives a power loss, and describes
// the guarantee in words.
func (n *Node) describeDurability() (powerLoss bool, text string) {
	switch {
	case n.rocketmq != nil:
		return n.rocketmq.Durability()
	case !n.cfg.Store.Persistence:
		return false, "messages and sessions are kept in memory, and are lost when the broker stops (persistence=false)"
	case n.cfg.Store.SyncFlush:
		return true, "acknowledged messages survive a power loss (SYNC_FLUSH)"
	}
	return false, "acknowledged messages survive a process crash but not a power loss (ASYNC_FLUSH)"
}

// checkLiveness returns an error if the process should be restarted.
func (n *Node) checkLiveness() error {
	if !n.started.Load() {
		return nil
	}
	if err := n.store.Err(); !n.outlives(err) {
		return err
	}
	return nil
}

// checkInService returns an error if load balancers should not send clients to this node.
func (n *Node) checkInService() error {
	err := n.checkReadiness()
	if c := n.console.cluster.Load(); err == nil && c != nil {
		return c.CheckInService()
	}
	return err
}

// checkReadiness returns an error if this node cannot serve new clients.
func (n *Node) checkReadiness() error {
	if err := n.unwritable.Load(); err != nil {
		return err
	}
	if !n.started.Load() {
		return n.startupStatus()
	}
	if err := cmp.Or(n.late.ready(), n.server.Ready()); err != nil {
		return &health.Error{Err: err, Problem: health.NotAcceptingClients.New(err.Error())}
	}
	if err := n.checkAccepting(); err != nil {
		return fmt.Errorf("not accepting messages: %w", err)
	}
	return nil
}

// checkAccepting returns why a message would not be stored now, or nil.
func (n *Node) checkAccepting() error {
	if p := n.slowDisk(); p != nil && p.Critical {
		return &health.Error{Problem: *p}
	}
	return n.store.Accepting()
}

const nameServerTimeout = 2 * time.Second

// startupStatus returns an error that describes what the node is waiting for during startup. If no
// problem is known yet, it queries the name servers itself.
func (n *Node) startupStatus() error {
	if n.client == nil {
		return errors.New("starting: opening the store" + n.describeStep())
	}
	if problems := health.Lines(n.problems.List(health.RocketMQ)); len(problems) > 0 {
		return fmt.Errorf("starting: waiting for RocketMQ: %s", strings.Join(problems, "\n"))
	}
	ctx, cancel := context.WithTimeout(context.Background(), nameServerTimeout)
	defer cancel()
	switch _, err := n.client.ClusterInfo(ctx); {
	case errors.Is(err, remoting.ErrProxy):
		return errors.New("starting: waiting for RocketMQ's proxy; rocketmqtt doctor lists the missing topics and groups")
	case err != nil:
		return fmt.Errorf("starting: waiting for RocketMQ: %w", err)
	}
	return errors.New("starting: the RocketMQ name servers are reachable" + n.describeStep())
}
