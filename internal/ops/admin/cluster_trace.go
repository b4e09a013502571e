package admin

import (
	"cmp"
	"context"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/session/trace"
)

// traceRequest has a duration instead of an end, because the nodes' clocks may differ.
type traceRequest struct {
	Client  string `json:"client,omitempty"`
	Filter  string `json:"filter,omitempty"`
	Minutes int    `json:"minutes,omitempty"`
}

type traceQuery struct {
	Limit int `json:"limit"`
}

// nodeTraces is what one node has traced.
type nodeTraces struct {
	Following
	Truncated bool `json:"truncated,omitempty"` // older messages did not fit into the answer
}

var opStartTrace = remote[traceRequest, FollowRule]{
	name: "startTrace", right: operator.Manage,
	run: func(a *Admin, ctx context.Context, r traceRequest) (FollowRule, error) {
		return a.startLocalTrace(ctx, r.Client, r.Filter, r.Minutes)
	},
}

var opStopTrace = remote[traceRequest, nodeTraces]{
	name: "stopTrace", right: operator.Manage,
	run: func(a *Admin, ctx context.Context, r traceRequest) (nodeTraces, error) {
		a.stopLocalTrace(ctx, r.Client, r.Filter)
		return nodeTraces{Following: a.localTraces(0)}, nil
	},
}

var opTraces = remote[traceQuery, nodeTraces]{
	name: "traces", right: operator.View,
	run: func(a *Admin, ctx context.Context, q traceQuery) (nodeTraces, error) {
		found := nodeTraces{Following: a.localTraces(max(q.Limit, 0))}
		if n := countFitting(ctx, found.Messages); n < len(found.Messages) {
			found.Messages, found.Truncated = found.Messages[:n], true
		}
		return found, nil
	},
}

// StartTrace starts a trace on the selected nodes. It succeeds if at least one of them starts it.
func (c *Cluster) StartTrace(ctx context.Context, selector, client, filter string, minutes int) (FollowRule, error) {
	started, coverage, err := opStartTrace.gather(ctx, c, selector, traceRequest{client, filter, minutes})
	c.auditMissing(ctx, actionStartTrace, describeTrace(client, filter), coverage, err)
	if err != nil {
		return FollowRule{}, err
	}

	rule := started[0].value
	rule.Coverage = coverage
	return rule, nil
}

// StopTrace stops a trace on the selected nodes, and returns their remaining rules.
func (c *Cluster) StopTrace(ctx context.Context, selector, client, filter string) ([]FollowRule, *NodeCoverage, error) {
	remaining, coverage, err := opStopTrace.gather(ctx, c, selector, traceRequest{Client: client, Filter: filter})
	c.auditMissing(ctx, actionStopTrace, describeTrace(client, filter), coverage, err)
	return mergeTraceRules(remaining), coverage, err
}

// Traces returns the rules of the selected nodes, and up to limit of the most recently traced
// messages, each with its steps on all of these nodes.
func (c *Cluster) Traces(ctx context.Context, selector string, limit int) (Following, error) {
	answers, coverage, err := opTraces.gather(ctx, c, selector, traceQuery{limit})
	if err != nil {
		return Following{}, err
	}
	if c.IsStandalone() {
		return answers[0].value.Following, nil
	}

	rules, messages := mergeTraceRules(answers), joinTracedMessages(answers)
	for _, r := range rules {
		if len(r.MissingOn) > 0 {
			coverage.addGap("The trace of %.100q is not active on %s. Start it again to cover all nodes.",
				describeTrace(r.Client, r.Filter), labels(r.MissingOn))
		}
	}
	for _, a := range answers {
		if a.value.Truncated {
			coverage.addGap("Node %s could send only its last %s. Its own console has the others.",
				a.node.Label(), plural(len(a.value.Messages), "message"))
		}
	}
	return Following{Rules: rules, Messages: messages[:min(len(messages), limit)], Coverage: coverage}, nil
}

// mergeTraceRules lists each rule once, with its latest end and the nodes that lack it.
func mergeTraceRules(answers []answer[nodeTraces]) []FollowRule {
	rules := []FollowRule{}
	for _, a := range answers {
		for _, r := range a.value.Rules {
			i := slices.IndexFunc(rules, r.isSameAs)
			if i < 0 {
				rules = append(rules, r)
			} else if r.Until.After(rules[i].Until) {
				rules[i] = r
			}
		}
	}

	for i := range rules {
		for _, a := range answers {
			if !slices.ContainsFunc(a.value.Rules, rules[i].isSameAs) {
				rules[i].MissingOn = append(rules[i].MissingOn, a.node.NodeRef)
			}
		}
	}
	return rules
}

func (r FollowRule) isSameAs(other FollowRule) bool {
	return r.Client == other.Client && r.Filter == other.Filter
}

// joinTracedMessages combines the messages that have the same position, and returns the newest
// first.
func joinTracedMessages(answers []answer[nodeTraces]) []FollowedMessage {
	messages := []FollowedMessage{}
	byPlace := map[string]int{}
	for _, a := range answers {
		for _, m := range a.value.Messages {
			for i := range m.Steps {
				m.Steps[i].NodeID, m.Steps[i].NodeName = a.node.ID, a.node.Name
			}
			if i, known := byPlace[m.Place]; known && m.Place != "" {
				messages[i].join(&m)
			} else if len(m.Steps) > 0 {
				byPlace[m.Place] = len(messages)
				messages = append(messages, m)
			}
		}
	}

	slices.SortStableFunc(messages, func(a, b FollowedMessage) int { return b.Steps[0].Time.Compare(a.Steps[0].Time) })
	return messages
}

// join adds the steps of another node. The publisher's steps come first, even if the clock of its
// node is ahead.
func (m *FollowedMessage) join(other *FollowedMessage) {
	phase := func(s FollowedStep) int {
		if kind := trace.StepKind(s.Kind); kind == trace.Received || kind == trace.Stored {
			return 0
		}
		return 1
	}
	m.Topic, m.From, m.Steps = cmp.Or(m.Topic, other.Topic), cmp.Or(m.From, other.From), append(m.Steps, other.Steps...)
	slices.SortStableFunc(m.Steps, func(a, b FollowedStep) int { return cmp.Or(phase(a)-phase(b), a.Time.Compare(b.Time)) })
}
