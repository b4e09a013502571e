package admin

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
)

// dropCause is one way in which the node can lose a message.
type dropCause struct {
	reason     drop.Reason
	label      string // of the metric
	what, hint string
}

// dropCauses omits expired messages. Their publishers asked for the expiry, and it is routine for
// devices that sleep. It also omits messages that a client may not read.
var dropCauses = []dropCause{
	{
		drop.Full, "full", "with QoS 0 for clients that read too slowly",
		"use QoS 1, or queueQos0 and persistent sessions, so that messages wait, or make the slow clients read faster (rocketmqtt top)",
	},
	{
		drop.TooLarge, "too_large", "above a client's Maximum Packet Size",
		"raise the Maximum Packet Size of the clients, or publish smaller messages",
	},
	{drop.QueueLimit, "queue_limit", "beyond maxQueuedMessages", drop.QueueLimit.Remedy()},
	{drop.SharedGone, "shared_gone", "with QoS 2 for a group member whose session ended", drop.SharedGone.Remedy()},
	{drop.NoReader, "no_reader", "that no member of a group may read", drop.NoReader.Remedy()},
	{drop.Unprintable, "unprintable", "with control characters in the topic", drop.Unprintable.Remedy()},
	{drop.NotRetained, "not_retained", "delivered but not retained", `the log line "message not retained" has the cause`},
	{drop.NoSpace, "deleted", "deleted while pending for a session", drop.NoSpace.Remedy()},
	{drop.SessionExpired, "session_expired", "or more pending for sessions that expired", drop.SessionExpired.Remedy()},
	{drop.SessionReplaced, "session_replaced", "or more pending for sessions that another user replaced", drop.SessionReplaced.Remedy()},
}

// describe returns the text and the remedy for n drops.
func (c *dropCause) describe(n int64, holders *metrics.Holders) (text, hint string) {
	var names []string
	recipient, publisher, hint := holders.Drops.Recipients[c.reason], holders.Drops.Publisher, c.hint
	if recipient.Name != "" {
		names = append(names, fmt.Sprintf("%d%% for %q", recipient.Percent, truncate(recipient.Name)))
	}

	switch {
	case c.reason == drop.NotRetained:
		hint = cmp.Or(holders.Retained.Remedy, hint)
		if holder := holders.Retained.String(); holder != "" {
			names = append(names, holder)
		}
	case c.reason == drop.Full && publisher.Name != "":
		names = append(names, fmt.Sprintf("%d%% from client %q", publisher.Percent, truncate(publisher.Name)))
		if recipient.Name == "" { // one broadcast to many slow clients is no flood
			publisher.Rate = 0
		}
		hint = withPublisherRemedy(hint, publisher)
	}

	text = fmt.Sprintf("%d %s", n, c.what)
	if names != nil {
		text += " (" + strings.Join(names, ", ") + ")"
	}
	return text, hint
}

func dropProblems(now, before *sample) []Problem {
	var counts, hints []string
	growth := func(name string, labels ...string) int64 {
		return now.s.Value(name, labels...) - before.s.Value(name, labels...)
	}
	for _, c := range dropCauses {
		if n := growth("messages_dropped_total", c.label); n > 0 {
			text, hint := c.describe(n, &now.s.Holders)
			counts, hints = append(counts, text), append(hints, hint)
		}
	}
	if n := growth("rocketmq_dropped_qos0_messages_total"); n > 0 {
		counts, hints = append(counts, fmt.Sprintf("%d with QoS 0 that RocketMQ did not accept", n)), append(hints, checkRocketMQ)
	}
	if n := growth("store_unqueued_messages_total"); n > 0 {
		counts = append(counts, fmt.Sprintf("%d with QoS 0 that could not be stored for queueQos0", n))
		hints = append(hints, "free up disk space, or delete the sessions with the largest backlogs (rocketmqtt sessions list)")
	}

	if counts == nil {
		return nil
	}
	text := fmt.Sprintf("messages were dropped in the last %s: %s", seconds(now.at.Sub(before.at)), strings.Join(counts, ", "))
	return []Problem{health.MessagesDropped.New(text).WithHint(strings.Join(hints, "; "))}
}
