package admin

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session/trace"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Following holds the active trace rules and the messages that have been traced.
type Following struct {
	Rules    []FollowRule      `json:"rules" doc:"The active trace rules. Traced messages are kept after their rule ends."`
	Messages []FollowedMessage `json:"messages" doc:"The traced messages, newest first."`

	Coverage *NodeCoverage `json:"coverage,omitempty" doc:"The nodes whose rules and steps are listed. Absent on a standalone broker."`
}

// FollowRule selects the messages to trace by client, by topic, or by both.
type FollowRule struct {
	Client string    `json:"client,omitempty" doc:"The client ID of a publisher or a subscriber."`
	Filter string    `json:"filter,omitempty" doc:"A topic filter."`
	Until  time.Time `json:"until" doc:"When the rule ends."`

	MissingOn []NodeRef     `json:"missingOn,omitempty" doc:"The nodes that answered, but do not have the rule, for example because they started later."`
	Coverage  *NodeCoverage `json:"coverage,omitempty" doc:"In the response that starts a trace, the nodes that have started it. Absent on a standalone broker."`
}

// FollowedMessage is the trace of one message.
type FollowedMessage struct {
	Topic string         `json:"topic,omitempty" doc:"The topic of the message."`
	From  string         `json:"from,omitempty" doc:"The publisher's client ID. Absent if the message was published by an application, or if its publisher was not traced."`
	Place string         `json:"place,omitempty" doc:"The message's position in the store, which is the same on every node."`
	Steps []FollowedStep `json:"steps" doc:"The steps of the message, in order."`
}

// FollowedStep is one step in the trace of a message.
type FollowedStep struct {
	Time   time.Time `json:"time" doc:"When the step happened."`
	Kind   string    `json:"station" enum:"received,refused,stored,waits,excluded,dropped,sent,acknowledged" doc:"The kind of step."`
	Client string    `json:"client,omitempty" doc:"The client ID of the publisher or the subscriber that the step concerns."`
	QoS    byte      `json:"qos" doc:"The QoS at this step."`
	Detail string    `json:"detail,omitempty" doc:"Further details, such as the reason for a refusal."`

	NodeID   string `json:"nodeId,omitempty" doc:"The ID of the node that took the step, and whose clock gave the time. Absent on a standalone broker."`
	NodeName string `json:"nodeName,omitempty" doc:"The name of that node."`
}

func followRuleOf(r trace.Rule) FollowRule {
	return FollowRule{Client: r.Client, Filter: r.Filter, Until: r.Until}
}

// The names of the actions in the audit records.
const (
	actionStartTrace = "follow"
	actionStopTrace  = "follow no longer"
)

// startLocalTrace starts tracing the matching messages for the given number of minutes. 0 selects
// the default duration.
func (a *Admin) startLocalTrace(ctx context.Context, client, filter string, minutes int) (FollowRule, error) {
	rule, err := a.startTrace(client, filter, minutes)
	a.audit(ctx, actionStartTrace, about(describeTrace(client, filter)), err)
	return rule, err
}

func (a *Admin) startTrace(client, filter string, minutes int) (FollowRule, error) {
	r := trace.Rule{Client: client, Filter: filter}
	if minutes > 0 {
		r.Until = time.Now().Add(time.Duration(minutes) * time.Minute)
	}
	r, err := a.opts.Tracer.Start(r)
	if err != nil {
		return FollowRule{}, &Error{
			Kind: Invalid, Title: "cannot start the trace", Detail: err.Error(),
			Hint: "a trace needs a client ID or a valid topic filter; if too many are active, stop one",
		}
	}
	return followRuleOf(r), nil
}

// stopLocalTrace removes the trace rule with the given client and filter.
func (a *Admin) stopLocalTrace(ctx context.Context, client, filter string) {
	a.opts.Tracer.Stop(client, filter)
	a.audit(ctx, actionStopTrace, about(describeTrace(client, filter)), nil)
}

func describeTrace(client, filter string) string { return strings.TrimSpace(client + " " + filter) }

// localTraces returns the active trace rules and up to limit of the most recently traced messages.
func (a *Admin) localTraces(limit int) Following {
	out := Following{Rules: []FollowRule{}, Messages: []FollowedMessage{}}
	for _, r := range a.opts.Tracer.Rules() {
		out.Rules = append(out.Rules, followRuleOf(r))
	}
	for _, m := range a.opts.Tracer.Messages(limit) {
		one := FollowedMessage{Topic: m.Topic, From: m.From, Place: a.formatPosition(m.At)}
		for _, s := range m.Steps {
			one.Steps = append(one.Steps, FollowedStep{Time: s.Time, Kind: string(s.Kind), Client: s.Client, QoS: s.QoS, Detail: s.Detail})
		}
		out.Messages = append(out.Messages, one)
	}
	return out
}

// formatPosition formats a message's position, for example "offset 12" or "topic fleet, broker
// broker-a, queue 3, offset 12".
func (a *Admin) formatPosition(at store.Position) string {
	if at.Offset < 0 {
		return ""
	}
	if a.opts.Locate != nil {
		var parts []string
		for _, u := range a.opts.Locate(at) {
			parts = append(parts, string(u.Key)+" "+string(u.Value))
		}
		return strings.Join(parts, ", ")
	}
	return "offset " + strconv.FormatInt(at.Offset, 10)
}
