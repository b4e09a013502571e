package node

import (
	"context"
	"fmt"
	"os"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/events"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// openEvents starts publishing client events if clientEventTopic is set.
func (n *Node) openEvents() error {
	first := n.cfg.Topics.ClientEvents
	switch {
	case first == "":
		return nil
	case topic.Reserved(first):
		return fmt.Errorf("clientEventTopic=%s is reserved by RocketMQ or by this broker; choose a different name", first)
	}

	o := events.Options{
		Store: n.store, Topic: first, Node: nodeName(n.cfg.Cluster.LocalAddress), Log: n.log, MaxWaiting: int(n.cfg.MemoryBudget().Events),
	}
	if n.cfg.Sessions.MaxMessageExpiry > 0 {
		// n.sessions is set later, but before the first client connects.
		o.LimitExpiry = func(m *store.Message) { n.sessions.LimitExpiry(m) }
	}
	n.events = events.New(o)
	return nil
}

// onClientEvent forwards a client event to the console's history and to the event log.
func (n *Node) onClientEvent(e *session.Event) {
	n.status.countClient(e)
	n.console.history.OnEvent(e)
	n.logClientEvent(e)
	if n.events != nil {
		n.events.Add(e)
	}
}

// closeEvents flushes the remaining client events to the store, giving up when ctx is done. If it
// has to drop events, it logs that, but the shutdown does not fail.
func (n *Node) closeEvents(ctx context.Context) {
	if n.events == nil {
		return
	}
	if err := n.events.Close(ctx); err != nil {
		n.log.Warn("dropped client events at shutdown", "error", err)
	}
}

// nodeName returns the given label, or the host name if the label is empty. Events come from
// several nodes, so each event must identify its node.
func nodeName(label string) string {
	if label != "" {
		return label
	}
	host, err := os.Hostname()
	if err != nil {
		return "unknown"
	}
	return host
}
