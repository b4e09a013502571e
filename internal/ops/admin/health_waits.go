package admin

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/session/waiting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// maxNamed is how many clients, and how many groups, get a problem of their own for one cause.
const maxNamed = 3

// waitProblems reports the messages that have waited too long.
func (a *Admin) waitProblems(now time.Time) (all []Problem) {
	type kind struct {
		name, consumer string
		cause          waiting.Cause
		isGroup        bool
	}
	ws, counts, last := a.opts.History.waits.Load(), map[kind]int{}, map[kind]int{}
	blamed := map[[2]string]bool{} // groups and their members
	for _, t := range ws.ranked[:min(len(ws.ranked), maxRanked)] {
		t = ws.recheck(a.opts.Sessions, t, now)
		if t == nil || (t.Holdup != nil && t.Holdup.Silent) {
			continue
		}
		// All members of a group that is behind have old messages, and the group speaks for them.
		if pair := [2]string{t.Group, t.Client}; t.isGroup {
			blamed[pair] = true
		} else if t.Group != "" && (blamed[pair] || !t.isStalled(now)) {
			continue
		}
		p := a.describeWait(t, now)
		k := kind{name: p.Name, cause: t.Cause, isGroup: t.Group != ""}
		if t.Holdup != nil {
			k.consumer = t.name
		}
		counts[k]++
		if counts[k] <= maxNamed {
			last[k], all = len(all), append(all, p)
		}
	}
	for k, n := range counts {
		all[last[k]].Text += andOthers(n-maxNamed+1, "subscriber")
	}
	if n := max(len(ws.ranked)-maxRanked, 0) + ws.untracked; n > 0 && len(all) > 0 {
		all[len(all)-1].Text += fmt.Sprintf(" (%d more with waiting messages were not examined)", n)
	}
	if reads := a.overdueReads(now); len(reads) > 0 {
		all = append(all, describeReads(reads, now))
	}
	return all
}

// describeWait names what an overdue reader is waiting for, and the last error.
func (a *Admin) describeWait(t *trackedWait, now time.Time) Problem {
	what, hint := a.describeCause(t, now)
	kind, verb := health.MessagesWaiting, "is behind"
	switch {
	case t.Cause == waiting.Receiver && store.KindOf(t.name) != store.KindProgram:
		kind = health.BridgeLagging
	case t.Cause.IsSubscriber() && t.isStalled(now):
		kind, verb = health.SubscriberStalled, "is stalled"
	case t.isFallingBehind(now):
		kind, verb = health.GrowingLag, "is falling behind"
	}

	p := kind.New(fmt.Sprintf("%s %s: a message has waited about %s for %s", t.subject(), verb, roughly(t.age(now)), what))
	if kind == health.GrowingLag {
		p.Text += fmt.Sprintf(", and the lag has grown from %d to %d log records", t.firstLag, t.Lag)
	} else if t.Lag > 0 {
		p.Text += ", with a lag of " + plural(t.Lag, "log record")
	}
	if w := t.Publisher; w.Name != "" && t.isFallingBehind(now) && !t.isStalled(now) {
		p.Text += fmt.Sprintf("; client %q publishes %d%% of its messages, about %.0f per second",
			truncate(w.Name), w.Percent, max(w.Rate, 1))
		hint = withPublisherRemedy(hint, w)
	}
	if t.Err != nil {
		p.Text += fmt.Sprintf(": %.500s", t.Err)
	} else if t.Holdup != nil && t.Holdup.Err != "" {
		p.Text += ": " + t.Holdup.Err
	}
	return p.WithHint(hint).WithLink(t.link()).About(t.culprit())
}

// floodRate is the number of messages per second from which one client is more likely to be at
// fault than a subscriber that cannot keep up with it.
const floodRate = 100

// withPublisherRemedy adds a remedy for the publisher of most of a slow subscriber's messages. A
// change on either side helps, so the order only says which is more likely needed.
func withPublisherRemedy(forSubscriber string, publisher fair.Leader) string {
	slowDown := fmt.Sprintf("make client %q publish less", truncate(publisher.Name))
	if publisher.Rate < floodRate {
		return forSubscriber + "; or " + slowDown
	}
	return slowDown + ", or limit every client with a maxPublishRate that the subscriber can keep up with; " +
		"if that rate is intended, turn to the subscriber: " + forSubscriber
}

// describeCause returns what completes "waiting for", and the remedy.
func (a *Admin) describeCause(t *trackedWait, now time.Time) (what, hint string) {
	who := "the client"
	if t.Group != "" {
		who = "a member"
		if t.Client != "" {
			who = fmt.Sprintf("member %q", truncate(t.Client))
		}
	}
	switch t.Cause {
	case waiting.Acknowledgment:
		return "an acknowledgment from " + who, t.subscriberRemedy(now)
	case waiting.Connection:
		return who + " to read from its connection", t.subscriberRemedy(now)
	case waiting.OfflineMember:
		return who + ", which is not connected to this node, to finish a QoS 2 delivery",
			"connect that client and let it acknowledge, or delete its session, which discards that message"
	case waiting.EligibleMember:
		return "a member that may receive it",
			"connect the member that may read its topic, or let a connected one read it and raise that one's Maximum Packet Size"
	case waiting.Receiver:
		return t.Holdup.For, t.Holdup.Remedy
	case waiting.Authorization:
		return "the authorization server", "check the server at httpAclUrl; see docs/guides/hooks.md"
	case waiting.Memory:
		return "memory that slow readers of large messages are using", "disconnect the clients that do not read, or raise memoryLimit"
	case waiting.Assignment:
		return "RocketMQ to confirm this node's part of the group", checkRocketMQ
	case waiting.Store, waiting.CatchUp:
	}
	switch {
	case t.Cause == waiting.CatchUp && !t.isStalled(now) && !a.opts.Sessions.IsDiskSlow():
		return "older messages to be delivered", "this is normal after an outage or a rewind; if the lag keeps growing, " + addMembers
	case !a.cluster.IsStandalone():
		return "RocketMQ", checkRocketMQ
	}
	return "the broker's disk", health.SlowDisk.Hint
}

const (
	checkRocketMQ = "run rocketmqtt doctor to check RocketMQ"
	addMembers    = "spread the load over more members of a $share/ group"
)

func (t *trackedWait) subscriberRemedy(now time.Time) string {
	switch stalled := t.isStalled(now); {
	case stalled && t.Group != "":
		return "restart that member, or disconnect it (rocketmqtt clients disconnect ID), so that the others take over its messages"
	case stalled:
		return "check that its program is running and acknowledges every message; a device that sleeps should disconnect first"
	case t.Cause == waiting.Connection:
		return "check its program and its network, subscribe to fewer topics, or " + addMembers
	}
	return "make it acknowledge faster, give it a larger Receive Maximum, or " + addMembers
}

func (t *trackedWait) subject() string {
	switch {
	case t.Group != "":
		return fmt.Sprintf("group %q", truncate(t.Group))
	case store.KindOf(t.name).IsConsumer():
		return store.ConsumerLabel(truncate(strings.TrimPrefix(t.name, store.ConsumerPrefix)))
	}
	return fmt.Sprintf("client %q", truncate(t.name))
}

// culprit returns the subject of the wait's problem. For a group, that is the member that holds it
// up, if there is one.
func (t *trackedWait) culprit() (kind, name string) {
	switch own := store.KindOf(t.name); {
	case t.Group != "" && t.Client != "" && (t.Cause.IsSubscriber() || t.Cause == waiting.OfflineMember):
		return health.ClientSubject, cloneTruncated(t.Client)
	case t.Group != "":
		return health.GroupSubject, cloneTruncated(t.Group)
	case own == store.KindBridge || own == store.KindWebhook:
		return health.BridgeSubject, strings.TrimPrefix(t.name, store.ConsumerPrefix)
	}
	return health.ClientSubject, cloneTruncated(t.name)
}

func (t *trackedWait) link() string {
	switch {
	case t.Group != "":
		return "/groups"
	case t.Holdup != nil && store.KindOf(t.name) != store.KindProgram:
		return "/bridges"
	}
	return "/client?id=" + url.QueryEscape(truncate(t.name))
}

// describeReads describes a result of overdueReads, which must not be empty.
func describeReads(all []store.ReadDelay, now time.Time) Problem {
	d := all[0]
	queue := fmt.Sprintf("topic %s on RocketMQ broker %s%s", d.Topic, d.Broker, andOthers(len(all), "queue"))
	age := roughly(now.Sub(d.Since))
	p := health.MessagesWaiting.New(fmt.Sprintf("a message in %s has waited about %s for this node to read it", queue, age))
	p.Hint = "check the load of that broker and of this node, and the network between them"
	if d.Err != nil {
		p.Text = fmt.Sprintf("this node has been unable to read %s for about %s: %.500s", queue, age, d.Err)
		p.Hint = "check that this node can reach the broker, and that brokerPermission and the topic's perm allow reading"
	}
	return p
}

// roughly formats a duration in one unit.
func roughly(d time.Duration) string {
	d = max(d, 0)
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	}
	return fmt.Sprintf("%d h", int(d.Hours()))
}
