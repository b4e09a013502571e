package node

import (
	"context"
	"net"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
)

// openExporter starts serving metrics and health checks, unless they are disabled.
func (n *Node) openExporter(ctx context.Context) error {
	if !n.cfg.Metrics.Enabled || n.cfg.Metrics.Port == config.Off {
		return nil
	}
	n.exporter = metrics.New(n.exporterOptions())
	var err error
	n.metrics, err = n.bind(ctx, "exporterPort", false, listen.NewPort(n.cfg.Metrics.Address, n.cfg.Metrics.Port.String(),
		func(addr string) (net.Addr, error) { return n.exporter.Listen(ctx, addr) }, n.log))
	return err
}

func (n *Node) exporterOptions() metrics.Options {
	return metrics.Options{
		Snapshot: n.snapshot, Problems: n.exportedProblems, Alive: n.checkLiveness, Ready: n.checkInService, Warnings: n.warnings,
		Address: n.cfg.Cluster.LocalAddress, Balancers: n.cfg.AllBalancers(),
		Log: throttle.New(n.log, 10*time.Second, time.Now).Handler("HTTP, metrics"),
	}
}

// exportedProblems returns the problems that the command status shows. While the node is starting,
// stopping or waiting for its disk, it returns those that are known without package admin.
func (n *Node) exportedProblems(s *metrics.Snapshot) []health.Problem {
	if a := n.console.active.Load(); a != nil {
		return a.Problems(s)
	}
	if err := n.unwritable.Load(); err != nil {
		return []health.Problem{err.Problem}
	}
	return append(n.problems.Public(), health.NotReady.New(""))
}

// snapshot collects the statistics of all components. It returns nil until startup is complete.
func (n *Node) snapshot() *metrics.Snapshot {
	if !n.started.Load() {
		if n.unwritable.Load() != nil {
			return (&metrics.Sources{Failed: true}).Snapshot()
		}
		return nil
	}
	scheduler, _ := n.sessions.Delays()
	s := metrics.Sources{
		Server: n.server.Stats(), Sessions: n.sessions.Stats(), Clients: n.sessions.Snapshot(), Logins: n.auth.chain.Stats(),
		Delayed: scheduler.Stats(), TopicTree: n.console.topics.Stats(), Bridges: n.consumers.Status(),
		StoredSessions: n.store.CountSessions(), Filters: int64(n.router.Filters()), Bans: int64(n.bans.Count()),
		CatchUpBytes: n.sessions.CatchUpBytes(), MemoryPressure: int64(n.pressure.Level()), Failed: n.store.Err() != nil,
	}
	s.OfflineSessions = max(s.StoredSessions-int64(s.Clients.Persistent), 0)
	s.DelayedMessages, s.DelayedBytes = n.store.CountDelayed()
	s.Certificates = n.certificates.expiries()
	s.SurvivesPowerLoss, _ = n.describeDurability()
	if n.control.LogDropped != nil {
		s.LogDropped = n.control.LogDropped()
	}
	if a := n.console.active.Load(); a != nil {
		s.Groups = a.Cluster().GroupStats()
	}
	if n.authorizer != nil {
		s.Permissions = n.authorizer.Stats()
	}
	if n.events != nil {
		s.Events = n.events.Stats()
	}
	if n.embedded != nil {
		s.Store = new(n.embedded.Stats())
	}
	if r := n.rocketmq; r != nil {
		s.OfflineSessions = r.SessionLog().Tally().Offline() // other nodes have clients too
		sessionLag, retainedLag := r.SystemLogLags()
		s.RocketMQ = &metrics.RocketMQ{
			Store: r.Stats(), Sessions: r.SessionLogStats(), Retained: r.RetainedStats(), Client: n.client.Stats(),
			Discarded: n.router.Unmatched(), IndexBytes: r.IndexBytes(), Unavailable: r.Accepting() != nil && !r.HasWrongClock(),
			SessionLag: int64(sessionLag.Seconds()), RetainedLag: int64(retainedLag.Seconds()),
		}
		if c := n.console.cluster.Load(); c != nil {
			s.RocketMQ.Nodes = c.Stats()
		}
	}

	snapshot := s.Snapshot()
	snapshot.Holders = n.largestHolders()
	return snapshot
}

func (n *Node) largestHolders() metrics.Holders {
	h := metrics.Holders{Connections: n.server.LargestUser(), Memory: n.pressure.LargestUser(), Retained: n.sessions.LargestRetainer()}
	h.Drops = n.sessions.Stats().Dropped.Leaders()
	if n.embedded != nil {
		h.Disk = n.embedded.DiskHolder()
	}
	return h
}
