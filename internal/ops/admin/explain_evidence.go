package admin

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// maxEvidenceGroups limits the groups in one node's evidence. The members of further groups are
// known only if their sessions are persistent.
const maxEvidenceGroups = 20

// evidence is what only one node knows about a topic and a client.
type evidence struct {
	Node      NodeRef `json:"node,omitzero"`
	Connected bool    `json:"connected,omitempty"` // it has the client's connection

	// Events holds the newest event of each kind that a check looks for.
	Events  []evidenceEvent `json:"events,omitempty"`
	Endings []ending        `json:"endings,omitempty"`
	Drops   []recentDrop    `json:"drops,omitempty"`
	Unnamed string          `json:"unnamed,omitempty"` // see refusalTracker.latestUnnamed

	Subscribers int                     `json:"subscribers,omitempty"`
	Groups      map[string]groupMembers `json:"groups,omitempty"` // the topic's groups, by name
	// Findings holds the results of the checks of the node's own state.
	Findings Explanation `json:"findings,omitzero"`
}

// groupMembers summarizes the members of a group that are connected to one node, apart from the
// client in question.
type groupMembers struct {
	Count   int    `json:"count"`
	Example string `json:"example"`
}

// evidenceEvent has the fields of an Event that the checks use.
type evidenceEvent struct {
	Last       time.Time `json:"last"`
	What       string    `json:"what"`
	Client     string    `json:"client,omitempty"`
	User       string    `json:"user,omitempty"`
	By         string    `json:"by,omitempty"`
	Code       string    `json:"code,omitempty"`
	Reason     string    `json:"reason,omitempty"`
	Hint       string    `json:"hint,omitempty"`
	Topic      string    `json:"topic,omitempty"`
	Filter     string    `json:"filter,omitempty"`
	Rule       string    `json:"rule,omitempty"`
	FirstLevel string    `json:"firstLevel,omitempty"`

	ReasonCode mqtt.ReasonCode `json:"reasonCode,omitempty"` // version 0.6 sends and reads only Code
	Fields     []EventField    `json:"fields,omitempty"`     // only for a lost backlog
}

// nodeEvent is an event, with the node that has recorded it.
type nodeEvent struct {
	Event
	node NodeRef // zero on a standalone broker
}

// collectEvidence returns this node's evidence. It reads the log only if messages are waiting.
func (e *explainer) collectEvidence() (own evidence) {
	if e.topic+e.id+e.question.User == "" || (e.topic != "" && !e.checkTopic()) {
		return own
	}
	e.out = &own.Findings // without the steps of checkTopic, which are the same on every node

	events := []*nodeEvent{e.lostBacklog()}
	if e.topic != "" {
		events = append(events, e.refusedPublish())
	}
	switch {
	case e.question.User != "":
		events = append(events, e.lastEnd())
		own.Unnamed = e.a.opts.History.refused.latestUnnamed(e.now)
	case e.id == "":
		own.Subscribers = e.a.localReceivers(e.topic).Count
		_ = e.checkStore() && e.checkReads() && e.checkWaits() && e.checkConsumers()
	default:
		events = append(events, e.lastEnd(), e.refusedSubscription(), e.unsentMessage())
		own.Connected, own.Unnamed = e.a.opts.Sessions.Client(e.id) != nil, e.a.opts.History.refused.latestUnnamed(e.now)
		own.Endings, own.Drops, own.Groups = e.recentEndings(), e.recentDrops(e.id), e.connectedMembers()
		own.Endings = own.Endings[:min(len(own.Endings), flappingConnects)]
		e.checkConsumerSession()
	}

	for _, ev := range events {
		if ev == nil {
			continue
		}
		one := evidenceEvent{
			Last: ev.last, What: ev.What, Client: ev.Client, User: ev.User, By: ev.By, Code: ev.Code, Reason: ev.Reason, Hint: ev.Hint,
			Topic: ev.details.topic, Filter: ev.details.filter, Rule: ev.details.rule, FirstLevel: ev.details.firstLevel,
			ReasonCode: ev.ReasonCode,
		}
		if ev.What == session.ReportBacklogLost {
			one.Fields = ev.Fields
		}
		own.Events = append(own.Events, one)
	}
	return own
}

func (ev *evidenceEvent) event() Event {
	e := Event{
		last: ev.Last, What: ev.What, Client: ev.Client, User: ev.User, By: ev.By, Code: ev.Code, Reason: ev.Reason, Hint: ev.Hint,
		details: details{topic: ev.Topic, filter: ev.Filter, rule: ev.Rule, firstLevel: ev.FirstLevel}, ReasonCode: ev.ReasonCode,
		Fields: ev.Fields,
	}
	e.adoptCode()
	return e
}

// connectedMembers returns this node's members of the groups that receive the topic.
func (e *explainer) connectedMembers() map[string]groupMembers {
	groups := map[string]groupMembers{}
	for _, g := range e.a.opts.Sessions.GroupStates() {
		members := slices.DeleteFunc(g.Members, func(id string) bool { return id == e.id })
		if len(members) > 0 && len(groups) < maxEvidenceGroups && (&Filter{Filter: g.Name}).matches(e.topic, "") {
			groups[truncate(g.Name)] = groupMembers{len(members), truncate(slices.Min(members))}
		}
	}
	return groups
}

// newest returns the last matching disconnect or refusal on any node, or nil. To be found on
// another node, an event must be among the ones that collectEvidence selects.
func (e *explainer) newest(match func(*Event) bool) (found *nodeEvent) {
	if ev := e.a.opts.History.events.newest(match); ev != nil {
		found = &nodeEvent{*ev, e.self}
	}
	for _, other := range e.question.Others {
		for i := range other.Events {
			if ev := other.Events[i].event(); match(&ev) && (found == nil || ev.last.After(found.last)) {
				found = &nodeEvent{ev, other.Node}
			}
		}
	}
	return found
}

// when says how long ago an event occurred and, in a cluster, on which node.
func (e *explainer) when(ev *nodeEvent) string { return e.ago(ev.last) + onNode(ev.node) }

// onNode returns a suffix that names a node, or "" on a standalone broker.
func onNode(node NodeRef) string {
	if node == (NodeRef{}) {
		return ""
	}
	return " on " + node.describe()
}

// checkOtherNodes adds what the other nodes have found wrong with their own state. That does not
// matter to a client that is connected to this node.
func (e *explainer) checkOtherNodes() bool {
	if e.a.opts.Sessions.Client(e.id) != nil {
		return true
	}

	for _, other := range e.question.Others {
		found := other.Findings
		for _, s := range found.Steps {
			e.step(s.About, "%s", attribute(other.Node, s.Text))
		}
		if found.Unknown != "" {
			e.unknown(attribute(other.Node, found.Unknown))
		}
		if found.Cause != "" {
			return e.stop(attribute(other.Node, found.Cause), found.Remedy)
		}
	}
	return true
}

// attribute adds the node of a cluster to a finding that does not name it yet.
func attribute(node NodeRef, finding string) string {
	if node == (NodeRef{}) || strings.Contains(finding, node.describe()) {
		return finding
	}
	return "on " + node.describe() + ", " + finding
}

// noteSubscribers says which nodes of a cluster have subscribers of the topic.
func (e *explainer) noteSubscribers() bool {
	if len(e.question.Others) == 0 {
		return true
	}

	var counts []string
	own := evidence{Node: e.self, Subscribers: e.a.localReceivers(e.topic).Count}
	for _, one := range append([]evidence{own}, e.question.Others...) {
		if one.Subscribers > 0 {
			counts = append(counts, fmt.Sprint(one.Subscribers, onNode(one.Node)))
		}
	}
	if len(counts) > 0 {
		e.step("filter", "matching subscriptions of connected clients and groups: %s", strings.Join(counts, ", "))
	}
	return true
}
