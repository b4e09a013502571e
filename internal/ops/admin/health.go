package admin

import (
	"fmt"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
)

// Problem is a condition that needs an operator's attention.
type Problem = health.Problem

// The values of Overview.Health.
const (
	HealthOK       = "well"
	HealthWarning  = "look"
	HealthCritical = "ill"
)

// Problems returns the same list as Overview, for a caller that has just taken a snapshot.
func (a *Admin) Problems(s *metrics.Snapshot) []Problem {
	return a.problems(&sample{at: time.Now(), s: s})
}

// problems returns the node's current problems, the critical one first.
func (a *Admin) problems(now *sample) []Problem {
	h := a.opts.History
	measured := metrics.Active(now.s, h.hourAgo())
	if before := h.sampleBefore(now.at, time.Minute); now.s != nil && before.s != nil {
		measured = append(measured, dropProblems(now, &before)...)
	}

	notReady := a.opts.Ready()
	all := a.opts.Problems.Report(notReady, measured)
	if now.s != nil {
		nameHolders(all, &now.s.Holders, notReady)
	}
	return all
}

// nameHolders adds the largest holder to each problem about a full resource. The sources leave it
// out, because /readyz shows their texts to anyone.
func nameHolders(all []Problem, holders *metrics.Holders, notReady error) {
	byProblem := map[string]fair.Holder{
		health.NotAcceptingClients.Name:  fair.HolderIn(notReady),
		health.ConnectionsNearLimit.Name: holders.Connections,
		health.MemoryShort.Name:          holders.Memory,
		health.DiskNearlyFull.Name:       holders.Disk,
	}
	for i := range all {
		if clause := byProblem[all[i].Name].Clause(); clause != "" {
			all[i].Text = strings.TrimSuffix(all[i].Text, ".") + clause
		}
	}
}

// addProblemSources reports the problems that follow from the clients' events and waiting messages.
func (a *Admin) addProblemSources() {
	h := a.opts.History
	for _, find := range []func(time.Time) []Problem{h.refused.problems, h.flapping.problems, h.churn.problems, a.waitProblems} {
		a.opts.Problems.AddSource(health.Clients, func() []Problem { return find(time.Now()) })
	}
}

// healthOf summarizes a result of Admin.problems.
func healthOf(all []Problem) string {
	switch {
	case len(all) == 0:
		return HealthOK
	case all[0].Critical:
		return HealthCritical
	}
	return HealthWarning
}

// dropCause is one way in which the node can lose a message.
type dropCause struct {
	count      func(*metrics.Snapshot) int64
	what, hint string
}

var notRetained = metric("messages_dropped_total", "not_retained")

// dropCauses omits expired messages. Their publishers asked for the expiry, and it is routine for
// devices that sleep. It also omits messages that a client may not read.
var dropCauses = []dropCause{
	{
		metric("messages_dropped_total", "full"), "with QoS 0 for clients that read too slowly",
		"find the slow clients (rocketmqtt top), and publish and subscribe with QoS 1 so that their messages wait",
	},
	{
		metric("messages_dropped_total", "too_large"), "above a client's Maximum Packet Size",
		"raise the Maximum Packet Size of the clients, or publish smaller messages",
	},
	{
		metric("messages_dropped_total", "queue_limit"), "beyond maxQueuedMessages", "raise maxQueuedMessages",
	},
	{
		metric("messages_dropped_total", "shared_gone"), "with QoS 2 for a group member whose session ended",
		"give the members of shared subscriptions persistent sessions",
	},
	{metric("messages_dropped_total", "no_reader"), "that no member of a group may read", drop.NoReader.Remedy()},
	{metric("messages_dropped_total", "unprintable"), "with control characters in the topic", drop.Unprintable.Remedy()},
	{notRetained, "delivered but not retained", "raise maxRetainedTopicNum or maxRetainedBytes"},
	{metric("messages_dropped_total", "deleted"), "deleted while pending for a session", drop.NoSpace.Remedy()},
	{
		metric("rocketmq_dropped_qos0_messages_total"),
		"with QoS 0 that RocketMQ did not accept", "run rocketmqtt doctor to check RocketMQ",
	},
}

func dropProblems(now, before *sample) []Problem {
	var counts, hints []string
	for _, c := range dropCauses {
		if n := c.count(now.s) - c.count(before.s); n > 0 {
			counts, hints = append(counts, fmt.Sprintf("%d %s", n, c.what)), append(hints, c.hint)
		}
	}
	if counts == nil {
		return nil
	}
	text := fmt.Sprintf("messages were dropped in the last %s: %s", seconds(now.at.Sub(before.at)), strings.Join(counts, ", "))
	if notRetained(now.s) > notRetained(before.s) {
		text += now.s.Holders.Retained.Clause()
	}
	return []Problem{health.MessagesDropped.New(text).WithHint(strings.Join(hints, "; "))}
}

func seconds(d time.Duration) string {
	return fmt.Sprintf("%d s", max(d.Round(time.Second)/time.Second, 1))
}

// plural formats a count with its noun.
func plural[N int | int64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// andOthers returns the suffix for a problem that names one of n subjects.
func andOthers(n int, noun string) string {
	if n <= 1 {
		return ""
	}
	return fmt.Sprintf(" (and %s)", plural(n-1, "other "+noun))
}
