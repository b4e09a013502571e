package node

import (
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// logClientEvent writes the log lines of logConnections.
func (n *Node) logClientEvent(e *session.Event) {
	if !n.cfg.Log.Connections {
		return
	}
	args := []any{"client", e.Client, "address", e.Peer.Addr}
	if e.Principal != "" {
		args = append(args, "user", e.Principal)
	}
	if e.Kind == session.Connected {
		n.log.Info("client connected", append(args, "version", e.Version, "clean", e.Clean, "sessionPresent", e.Present)...)
		return
	}
	by := map[session.Initiator]string{session.Network: "network", session.ByClient: "client", session.ByServer: "server"}[e.Ending.By]
	args = append(args, "by", by)
	if e.Ending.Reason != "" {
		args = append(args, "reason", e.Ending.Reason)
	}
	n.log.Info("client disconnected", args...)
}

// PublishLog sends a log line to the subscribers of $SYS/broker/log/SEVERITY at QoS 0, without
// storing it. It takes the locks of those clients, so the logger must not wait for it.
func (n *Node) PublishLog(severity string, line []byte) {
	n.router.Deliver([]store.Record{{Position: store.Position{Offset: -1}, Topic: "$SYS/broker/log/" + severity, Payload: line}})
}
