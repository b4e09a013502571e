package console

import (
	"net/http"
	"slices"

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

func (c *Console) overview(r *http.Request) (page, error) {
	overview, nodes := c.Admin.Cluster().Overview()
	q := r.URL.Query()
	p := &overviewPage{
		Overview: overview, Load: overview.Total(), OfflineDevices: c.Admin.OfflineDevices(&overview), Nodes: nodes,
		Problems: c.collectProblems(&overview, nodes), Refusals: c.Admin.Refusals(fewRows), Slowest: c.topDevices(admin.ByLag),
		TopTopics: c.Admin.TopTopics(false, fewRows), Coverage: c.Admin.TopicCoverage(),
		Day: q.Get("span") == "day", Resources: q.Get("charts") == "resources",
	}
	if len(p.Refusals)+len(p.Slowest) == 0 {
		p.Busiest = c.topDevices(admin.BySent)
	}

	if p.Resources {
		p.Charts = resourceCharts(c.Admin.Series(p.Day), overview.Store == "embedded")
	} else {
		p.Charts = chartsOf(c.Admin.Cluster().Totals(p.Day, &p.Load), trafficCharts)
	}
	return p, nil
}

// topDevices is Admin.Top without the bridges and webhooks.
func (c *Console) topDevices(by string) []admin.Busy {
	all := slices.DeleteFunc(c.Admin.Top(by, pageRows), func(b admin.Busy) bool { return admin.IsConsumer(b.ID, b.User) })
	return all[:min(len(all), fewRows)]
}
