package admin

import (
	"context"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

// The reports in this file cannot be merged, so a selector must name exactly one node. For example,
// each node that consumes a topic counts the same messages.

var opStorage = remote[struct{}, Storage]{
	name: "storage", right: operator.View,
	run: func(a *Admin, _ context.Context, _ struct{}) (Storage, error) { return a.localStorage(), nil },
}

// Storage returns the state of the message store, as the selected node sees it.
func (c *Cluster) Storage(ctx context.Context, selector string) (Storage, error) {
	s, coverage, err := opStorage.askSelected(ctx, c, selector, struct{}{})
	s.Coverage = coverage
	return s, err
}

type queuesQuery struct {
	Topic string `json:"topic,omitempty"`
	Limit int    `json:"limit"`
}

var opQueues = remote[queuesQuery, []Queue]{
	name: "queues", right: operator.View,
	run: func(a *Admin, _ context.Context, q queuesQuery) ([]Queue, error) {
		return a.localQueues(q.Topic, max(q.Limit, 1)), nil
	},
}

// Queues returns up to limit of the selected node's queues of a RocketMQ topic, or of all topics if
// topic is empty.
func (c *Cluster) Queues(ctx context.Context, selector, topic string, limit int) ([]Queue, *NodeCoverage, error) {
	return opQueues.askSelected(ctx, c, selector, queuesQuery{topic, limit})
}

type seriesQuery struct {
	Day bool `json:"day,omitempty"`
}

var opSeries = remote[seriesQuery, Series]{
	name: "series", right: operator.View,
	run: func(a *Admin, _ context.Context, q seriesQuery) (Series, error) { return a.localSeries(q.Day), nil },
}

// Series returns the selected node's last hour in steps of 10 s, or its last day in steps of a
// minute.
func (c *Cluster) Series(ctx context.Context, selector string, day bool) (Series, error) {
	s, coverage, err := opSeries.askSelected(ctx, c, selector, seriesQuery{day})
	s.Coverage = coverage
	return s, err
}

type topTopicsQuery struct {
	ByBytes bool `json:"byBytes,omitempty"`
	Limit   int  `json:"limit"`
}

var opTopTopics = remote[topTopicsQuery, []Loud]{
	name: "topTopics", right: operator.View,
	run: func(a *Admin, _ context.Context, q topTopicsQuery) ([]Loud, error) {
		return a.localTopTopics(q.ByBytes, max(q.Limit, 1)), nil
	},
}

// TopTopics returns the selected node's busiest topics, by messages or by bytes.
func (c *Cluster) TopTopics(ctx context.Context, selector string, byBytes bool, limit int) ([]Loud, *NodeCoverage, error) {
	return opTopTopics.askSelected(ctx, c, selector, topTopicsQuery{byBytes, limit})
}
