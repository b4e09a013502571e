package console

import (
	"context"
	"net/http"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

// topicsPage shows the tree beside the selected topic or, if there is none, the busiest topics.
type topicsPage struct {
	Tree     *tree
	Topic    *topicPage // nil if none is selected
	Busiest  []*admin.TopicInfo
	ByBytes  bool
	Coverage admin.Coverage
	Nodes    *admin.NodeCoverage
}

// topics serves the pages under /topics, which the parameter filter selects.
func (c *Console) topics(r *http.Request) (_ page, err error) {
	q := r.URL.Query()
	filter, search := q.Get("filter"), q.Get("search")
	switch {
	case strings.ContainsAny(filter, "+#"):
		return c.watch(r, filter)
	case strings.ContainsAny(search, "+#"): // no topic contains these, so the user means a filter
		return nil, &redirect{address("/topics", "filter", strings.TrimSpace(search))}
	}

	p := &topicsPage{ByBytes: q.Get("by") == "bytes"}
	if filter != "" {
		p.Topic, err = c.topic(r, filter)
	} else {
		p.Busiest, err = c.busiestTopics(r.Context(), p.ByBytes)
	}
	if err != nil {
		return nil, err
	}
	p.Tree, err = c.loadTree(q)
	if err != nil {
		return nil, err
	}

	shown := append([]*admin.TopicInfo{}, p.Busiest...)
	for i := range p.Tree.Rows {
		shown = append(shown, p.Tree.Rows[i].Topic)
	}
	api.GuardContent(r.Context(), c.throttledLog, either(search != "", "search for "+search, p.Tree.Branch+"#"), api.LastMessages(shown)...)
	p.Coverage, p.Nodes = c.Admin.TopicCoverage(), c.Admin.Cluster().LocalCoverage()
	return p, nil
}

// busiestTopics returns this node's busiest topics, with their values.
func (c *Console) busiestTopics(ctx context.Context, byBytes bool) (all []*admin.TopicInfo, _ error) {
	top, _, err := c.Admin.Cluster().TopTopics(ctx, admin.ThisNode, byBytes, fewRows)
	for _, busy := range top {
		if info := c.Admin.Topic(busy.Topic); info != nil {
			all = append(all, info)
		}
	}
	return all, err
}
