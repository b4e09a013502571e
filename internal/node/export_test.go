package node

import (
	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/server"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
)

// The tests that run whole nodes are outside this package, because nodetest imports it. This file
// gives them what they inspect.

var (
	RocketMQConfig      = rocketmqConfig
	Get                 = get
	Scrape              = scrape
	ExpectProblemSeries = expectProblemSeries
)

func (n *Node) Admin() *admin.Admin        { return n.console.admin }
func (n *Node) Users() *users.List         { return n.users }
func (n *Node) Problems() *health.Tracker  { return n.problems }
func (n *Node) Server() *server.Server     { return n.server }
func (n *Node) Sessions() *session.Manager { return n.sessions }

// AddrOf returns the address of a listener.
func (n *Node) AddrOf(listener string) string { return n.addrs[listener].String() }

// Metric returns the current value of a metric.
func (n *Node) Metric(name string, labels ...string) int64 {
	return n.snapshot().Value(name, labels...)
}

// ReloadsKeyPairs reports whether the node replaces a certificate only together with its key.
func (n *Node) ReloadsKeyPairs() bool { return len(n.auth.identities) > 0 || n.console.identity != nil }

// RocketMQOf returns the store of a node of a cluster.
func RocketMQOf(n *Node) *rocketmq.Store { return n.rocketmq }

// Probe returns the results of /healthz and /readyz.
func (n *Node) Probe() (liveness, readiness error) {
	o := n.exporterOptions()
	return o.Alive(), o.Ready()
}
