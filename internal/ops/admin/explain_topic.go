package admin

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/topictree"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const maxSuggestions = 3

// checkPublishes looks for the last message on the topic, and for a more recent publish that was
// refused.
func (e *explainer) checkPublishes() bool {
	if store.CheckTopic(e.a.opts.Store, e.topic) != nil {
		return e.stop(fmt.Sprintf("the RocketMQ topic %q does not belong to MQTT", firstLevel(e.topic)), store.ForeignTopicHint)
	}

	searched := e.findLastMessage()
	similar := e.a.SimilarTopics(e.topic, maxSuggestions)
	if e.last == nil {
		e.explainSilence(searched, similar)
	} else {
		e.step("topic", "the last message arrived %s with QoS %d", e.ago(*e.last.Time), e.last.QoS)
		// Both topics are in use, so only a difference that is hard to see is worth a mention.
		similar = slices.DeleteFunc(similar, func(s string) bool { return normalize(s) != normalize(e.topic) })
		if len(similar) > 0 {
			e.step("topic", "messages are also published to %s", describeSimilar(e.topic, similar))
		}
	}
	e.noteDelayed()
	refused := e.refusedPublish()
	switch {
	case refused == nil:
		return true
	case e.last != nil && refused.last.Before(*e.last.Time):
		e.step("topic", "an earlier publish by client %q was refused %s: %s", refused.Client, e.when(refused), refused.Reason)
		return true
	case lacksRocketMQTopic(&refused.Event, e.topic):
		return e.stop(
			fmt.Sprintf(
				"no RocketMQ topic can be created for the first-level topic %q: either the limit maxFirstTopics=%s has been "+
					"reached, or RocketMQ rejects the name", firstLevel(e.topic), e.a.setting("maxFirstTopics")),
			"raise maxFirstTopics, set defaultTopic, or create the topic and add it to staticFirstTopics")
	}
	why, remedy := describeRefusal(refused, "publish to this topic")
	return e.stop(fmt.Sprintf("a publish to this topic by client %q was refused %s: %s", refused.Client, e.when(refused), why), remedy)
}

// refusedPublish returns the most recent refusal of a publish to the topic, or nil.
func (e *explainer) refusedPublish() *nodeEvent {
	return e.newest(func(ev *Event) bool {
		return e.isRecent(ev) && (ev.What == session.ReportPublishRefused || (ev.details.topic != "" && ev.What == disconnected)) &&
			(ev.details.topic == truncate(e.topic) || lacksRocketMQTopic(ev, e.topic))
	})
}

// noteDelayed looks for delayed messages that are pending for the topic. If there was no other
// message, they are the reason why none has arrived.
func (e *explainer) noteDelayed() {
	pending, due := 0, int64(math.MaxInt64)
	next, err := e.a.scanDelayed(DelayedSelector{Filter: e.topic}.matches, "", func(d *store.Delayed) bool {
		pending, due = pending+1, min(due, d.Due)
		return true
	})
	if err != nil || next != "" {
		e.step("topic", "not all pending delayed messages were searched for this topic")
	}
	if pending == 0 {
		return
	}
	e.step("topic", "this topic has %s pending, the first due at %s",
		plural(pending, "delayed message"), e.a.clock().ToWall(due).Format(timeFormat))
	if e.fallback.Cause != "" {
		e.fallback = Explanation{
			Cause:  "the messages for this topic are delayed and still pending",
			Remedy: "wait until they are due, or publish without $delayed/",
		}
	}
}

// isQueued reports whether the messages of the topic wait for the client even at QoS 0.
func (e *explainer) isQueued() bool { return e.a.opts.Queued.Has(e.topic) }

// findLastMessage sets e.last to the newest message that the topic tree or the log has. It reports
// whether the whole log was searched.
func (e *explainer) findLastMessage() (searched bool) {
	e.lookedUp = true
	var candidates []Seen
	isUnlogged := false // the last message had QoS 0, which a standalone broker does not log
	if info := e.a.Topic(e.topic); info != nil {
		candidates = append(candidates, info.Last)
		isUnlogged = info.Messages > 0 && info.Last.QoS == 0 && !e.isQueued() && e.a.cluster.IsStandalone()
	}
	log, err := e.a.Messages(e.topic)
	if err != nil {
		e.step("topic", "failed to read the log: %v", err)
	}
	// The topic tree dates messages early, so times cannot show whether the log has the last one.
	isLogged := len(log.Messages) > 0 && (!isUnlogged || log.Messages[0].QoS == 0)
	if isLogged {
		candidates = append(candidates, log.Messages[0])
		if log.Skipped == 0 { // otherwise the list may lack the last message of a busy topic
			e.lastAt = parseLogID(log.Messages[0].ID)
		}
	}
	for _, m := range candidates {
		if m.Time != nil && (e.last == nil || m.Time.After(*e.last.Time)) {
			e.last = &m
		}
	}
	if e.last != nil && isLogged { // the topic tree does not know the expiry
		e.last.Expires = log.Messages[0].Expires
	}
	for _, m := range log.Messages {
		if at := parseLogID(m.ID); at != nil && (m.QoS > 0 || e.isQueued()) {
			e.logged = append(e.logged, *at)
		}
	}
	return err == nil && log.Older == "" && !log.Incomplete
}

// needLastMessage runs findLastMessage unless it has run. A node that only collects evidence puts
// off that search until a check depends on it.
func (e *explainer) needLastMessage() {
	if !e.lookedUp && e.topic != "" {
		e.findLastMessage()
	}
}

// explainSilence is for a topic on which no message was found. That is a cause only if this node
// would have seen a message.
func (e *explainer) explainSilence(searched bool, similar []string) {
	if searched {
		e.step("topic", "the log has no message on this topic")
	}
	near := ""
	if len(similar) > 0 {
		near = describeSimilar(e.topic, similar)
		e.step("topic", "messages are published to %s", near)
	}
	test := "publish a test message: rocketmqtt pub -q 1 -m test -t " + shellQuote(e.topic)
	switch c := e.a.TopicCoverage(); {
	case c.Clustered && searched:
		e.fallback = Explanation{Cause: "RocketMQ has no message on this topic", Remedy: test}
	case c.Clustered:
		e.unknown("no message was found on this topic, but only the newest part of the log was searched")
	case !c.Enabled || c.Evicted > 0 || len(e.topic) > topictree.MaxName:
		e.unknown("no message was found on this topic, but QoS 0 messages are not stored, and the topic tree does not have " +
			"every topic; run this check again while the device publishes")
	default:
		e.fallback = Explanation{Cause: "nothing was published to this topic since the node started " + e.ago(c.Since), Remedy: test}
	}
	if e.fallback.Cause != "" && near != "" {
		e.fallback.Cause += ", but messages are published to " + near
		e.fallback.Remedy = "if that is the same data, make the publisher and the subscriber spell the topic identically"
	}
}

// checkSpelling looks for a subscription to an unused topic that is nearly the same as one in use.
// It runs if no topic was given.
func (e *explainer) checkSpelling() bool {
	const maxScans = 5 // each one reads the whole topic tree
	scans := 0
	for _, f := range e.client.Filters {
		if f.Given || topic.HasWildcard(f.Filter) || strings.HasPrefix(f.Filter, "$") || e.a.Topic(f.Filter) != nil {
			continue
		}
		if similar := e.a.SimilarTopics(f.Filter, maxSuggestions); len(similar) > 0 {
			e.step("filter", "%s has seen no message on %q, but messages are published to %s",
				e.here(), f.Filter, describeSimilar(f.Filter, similar))
		}
		scans++
		if scans == maxScans {
			break
		}
	}
	return true
}

// describeSimilar lists topics, each with the way in which it differs from name.
func describeSimilar(name string, similar []string) string {
	all := make([]string, len(similar))
	for i, s := range similar {
		all[i] = fmt.Sprintf("%q (%s)", s, cmp.Or(nearMiss(s, name), "the spelling differs"))
	}
	return strings.Join(all, ", ")
}

// describeRefusal returns the reason for a refusal, with the rule that decided at the time, and the
// remedy. action is what the client tried to do.
func describeRefusal(ev *nodeEvent, action string) (why, remedy string) {
	switch {
	case ev.details.rule == "":
		return ev.Reason, cmp.Or(ev.Hint, lookUpReason)
	case ev.ReasonCode == mqtt.PayloadFormatInvalid:
		return fmt.Sprintf("%s: %q", ev.Reason, ev.details.rule), ev.Hint
	}
	return fmt.Sprintf("%s (%s)", ev.Reason, ev.details.rule), permissionRemedy(ev.User, action)
}

func permissionRemedy(user, action string) string {
	if user == "" {
		return "the client is anonymous, so no user section of the ACL applies to it: make it authenticate, " +
			"or allow anonymous clients to " +
			action
	}
	return fmt.Sprintf("allow user %q to %s; see docs/guides/permissions.md", user, action)
}

// lacksRocketMQTopic reports whether ev records a publish that was refused because RocketMQ has no
// topic for the first level of the given MQTT topic.
func lacksRocketMQTopic(ev *Event, name string) bool {
	return ev.details.firstLevel != "" && ev.details.firstLevel == truncate(firstLevel(name))
}

// firstLevel returns the first-level topic, which determines the name of the RocketMQ topic. A
// leading slash is ignored.
func firstLevel(name string) string { return topic.First(strings.TrimPrefix(name, "/")) }

func shellQuote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
