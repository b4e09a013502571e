package admin

import (
	"fmt"
	"time"
)

// recentDrop is the last drop that a node remembers for one recipient and topic.
type recentDrop struct {
	Time         time.Time `json:"time"`
	Reason       string    `json:"reason"`
	Remedy       string    `json:"remedy"`
	TopicUnknown bool      `json:"topicUnknown,omitempty"`
}

// checkDrops reports the recent drops for the client and its groups. A drop is the cause only if no
// message has been published since, and no later check finds something that still blocks delivery.
func (e *explainer) checkDrops() bool {
	for _, d := range e.recentDrops("") {
		e.step("delivery", "%s", e.describeDrop(d, "later subscribers", e.self))
	}
	for _, f := range e.client.Filters {
		if unshared(f.Filter) != f.Filter && f.matches(e.topic, e.id) {
			e.noteDrops(e.recentDrops(f.Filter), f.Filter, e.self)
		}
	}
	for _, other := range e.question.Others {
		e.noteDrops(other.Drops, "the client", other.Node)
	}
	e.noteDrops(e.recentDrops(e.id), "the client", e.self)
	return true
}

// recentDrops returns this node's drops for a recipient that may concern the topic.
func (e *explainer) recentDrops(recipient string) (all []recentDrop) {
	ledger := &e.a.opts.Sessions.Stats().Dropped
	for _, name := range []string{"", e.topic} {
		if why, when, found := ledger.Last(recipient, name); found && e.now.Sub(when) < recentWindow {
			all = append(all, recentDrop{when, why.String(), why.Remedy(), name == ""})
		}
	}
	return all
}

func (e *explainer) describeDrop(d recentDrop, recipient string, node NodeRef) string {
	what := "a message was"
	if d.TopicUnknown {
		what = "messages whose topics are unknown were"
	}
	return fmt.Sprintf("%s dropped for %s %s%s: %s", what, recipient, e.ago(d.Time), onNode(node), d.Reason)
}

func (e *explainer) noteDrops(drops []recentDrop, recipient string, node NodeRef) {
	for _, d := range drops {
		text := e.describeDrop(d, recipient, node)
		e.step("delivery", "%s", text)
		switch {
		case e.last != nil && d.Time.Before(*e.last.Time):
		case d.TopicUnknown:
			e.unknown("the dropped messages may have included this topic; " + d.Remedy)
		default:
			e.fallback = Explanation{Cause: text, Remedy: d.Remedy}
		}
	}
}
