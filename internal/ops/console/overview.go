package console

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// overviewPage asks no other node, so that it is fast and complete while one of them is silent.
type overviewPage struct {
	admin.Overview
	Load           admin.Load // of all nodes
	OfflineDevices int64
	Nodes          []admin.Node
	Problems       []problem

	// These cover only this node.
	Refusals  []admin.Refusal
	Slowest   []admin.Busy
	Busiest   []admin.Busy
	TopTopics []admin.Loud
	Coverage  admin.Coverage

	Day, Resources bool
	Charts         []*chart
}

func (c *Console) overview(r *http.Request) (_ page, err error) {
	ctx, q, cluster := r.Context(), r.URL.Query(), c.Admin.Cluster()
	overview, nodes := cluster.Overview()
	p := &overviewPage{
		Overview: overview, Load: overview.Total(), OfflineDevices: c.Admin.OfflineDevices(&overview), Nodes: nodes,
		Problems: c.collectProblems(&overview, nodes), Refusals: c.Admin.LocalRefusals(fewRows), Coverage: c.Admin.TopicCoverage(),
		Day: q.Get("span") == "day", Resources: q.Get("charts") == "resources",
	}
	if err := c.addRankings(ctx, p); err != nil {
		return nil, err
	}

	span := either(p.Day, 24*time.Hour, time.Hour)
	if !p.Resources {
		p.Charts = chartsOf(cluster.Totals(p.Day, &p.Load), span, trafficCharts)
		return p, nil
	}
	series, err := cluster.Series(ctx, admin.ThisNode, p.Day)
	p.Charts = resourceCharts(series, span, cluster.IsStandalone())
	return p, err
}

// addRankings adds this node's slowest and busiest devices, and its busiest topics.
func (c *Console) addRankings(ctx context.Context, p *overviewPage) (err error) {
	p.Slowest, err = c.topDevices(ctx, admin.ByLag)
	if err != nil {
		return err
	}
	p.Busiest, err = c.topDevices(ctx, admin.BySent)
	if err != nil {
		return err
	}
	p.TopTopics, _, err = c.Admin.Cluster().TopTopics(ctx, admin.ThisNode, false, fewRows)
	return err
}

// topDevices is Cluster.Top for this node, without the bridges and webhooks.
func (c *Console) topDevices(ctx context.Context, by string) ([]admin.Busy, error) {
	all, _, err := c.Admin.Cluster().Top(ctx, admin.ThisNode, by, pageRows)
	all = slices.DeleteFunc(all, func(b admin.Busy) bool { return admin.IsConsumer(b.ID, b.User) })
	return all[:min(len(all), fewRows)], err
}
