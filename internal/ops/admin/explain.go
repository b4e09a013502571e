package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Explanation follows a message's path to a client step by step, up to the first thing that blocks
// it.
type Explanation struct {
	Steps  []Step `json:"steps"`
	Cause  string `json:"cause,omitempty" doc:"Why the message does not arrive. Absent if this node found no problem."`
	Remedy string `json:"remedy,omitempty"`
}

// Step is the finding of one check.
type Step struct {
	About string `json:"about" enum:"topic,client,filter,delivery"`
	Text  string `json:"text"`
}

const (
	lookBackEvents = 50        // how many of a client's newest events are examined
	recentWindow   = time.Hour // older events do not explain the current state

	// This many session takeovers within takeoverWindow indicate a duplicate client ID.
	takeoverThreshold = 3
	takeoverWindow    = time.Minute
)

// explainer holds the state of one Explain call. Each of its check methods may add steps, and
// reports whether the message gets past that stage.
type explainer struct {
	a             *Admin
	topic         string
	id            string
	now           time.Time
	out           *Explanation
	client        *Client // nil until checkClient has found it
	events        []Event // the client's events, newest first
	fallbackCause string  // the cause to report if no recent message was found and no check fails
}

// Explain diagnoses whether messages on a topic reach a client, and if not, why. If either the
// topic or the client ID is empty, only the other one is checked. It may block on the store.
func (a *Admin) Explain(name, client string) (*Explanation, error) {
	if name == "" && client == "" {
		return nil, &Error{Kind: Invalid, Title: "nothing to explain", Hint: "specify a topic, a client ID, or both"}
	}
	e := &explainer{a: a, topic: name, id: client, now: time.Now(), out: &Explanation{Steps: []Step{}}}
	var checks []func() bool
	if name != "" {
		checks = append(checks, e.checkTopic, e.checkStore, e.checkPublishes)
	}
	if client != "" {
		checks = append(checks, e.checkTakeovers, e.checkClient)
		if name != "" {
			checks = append(checks, e.checkSubscription, e.checkDelivery)
		}
		checks = append(checks, e.checkBacklog)
	}
	for _, check := range checks {
		if !check() {
			return e.out, nil
		}
	}
	if e.fallbackCause != "" {
		e.stop(e.fallbackCause, fmt.Sprintf("publish a test message: rocketmqtt pub -t '%s' -q 1 -m test", name))
	}
	return e.out, nil
}

func (e *explainer) step(about, format string, args ...any) {
	e.out.Steps = append(e.out.Steps, Step{about, fmt.Sprintf(format, args...)})
}

// stop records the cause and its remedy. It returns false, so that a check can return its result
// directly.
func (e *explainer) stop(cause, remedy string) bool {
	e.out.Cause, e.out.Remedy = cause, remedy
	return false
}

// ago formats the time since t.
func (e *explainer) ago(t time.Time) string {
	d := max(e.now.Sub(t), 0)
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s ago", int(d.Seconds()))
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min ago", int(d.Minutes()))
	}
	return fmt.Sprintf("%d h ago", int(d.Hours()))
}

func (e *explainer) checkTopic() bool {
	switch {
	case strings.ContainsAny(e.topic, "+#"):
		return e.stop(fmt.Sprintf("%q is a topic filter, not a topic name", e.topic),
			"give the topic exactly as it is published, without + or #")
	case !topic.ValidName(e.topic):
		return e.stop(fmt.Sprintf("%q is not a valid MQTT topic", e.topic), "a topic must be 1 to 65535 bytes of UTF-8, without U+0000")
	case !router.MayPublish(topic.First(e.topic)):
		return e.stop("clients may not publish to this topic because its first level is reserved", "use a different first level")
	}
	return true
}

// checkStore checks that the store accepts messages at all.
func (e *explainer) checkStore() bool {
	err := e.a.opts.Accepting()
	if err == nil {
		return true
	}
	p := ProblemOf(err.Error())
	return e.stop("this node is not accepting messages: "+p.Text, cmp.Or(p.Hint, "run rocketmqtt doctor to find the cause"))
}

// checkPublishes looks for recent messages on the topic, and for recent publishes that were
// refused.
func (e *explainer) checkPublishes() bool {
	seen, err := e.a.Messages(e.topic)
	refused := e.refusedPublish()
	switch {
	case err != nil:
		e.step("topic", "failed to read the log: %v", err)
	case len(seen.Messages) > 0:
		last := &seen.Messages[0]
		when := "recently"
		if last.Time != nil {
			when = e.ago(*last.Time)
		}
		e.step("topic", "the last message arrived %s with QoS %d", when, last.QoS)
		if refused != nil && (last.Time == nil || refused.Time.Before(*last.Time)) {
			refused = nil // a later publish succeeded
		}
	default:
		e.fallbackCause = "nothing was published to this topic recently"
		if near := e.similarTopic(); near != "" {
			e.fallbackCause += fmt.Sprintf(", but clients do publish to the similar topic %s", near)
		}
		e.step("topic", "found no QoS 1 or 2 message on this topic in the recent part of the log")
	}
	if refused != nil && lacksRocketMQTopic(refused, e.topic) {
		return e.stop(
			fmt.Sprintf(
				"no RocketMQ topic can be created for the first-level topic %q: either the limit maxFirstTopics=%s has been "+
					"reached, or RocketMQ rejects the name", firstLevel(e.topic), e.a.setting("maxFirstTopics")),
			"raise maxFirstTopics, set defaultTopic, or use a first-level topic that already exists in RocketMQ")
	}
	if refused != nil {
		return e.stop(fmt.Sprintf("a publish to this topic by client %q was refused %s: %s",
			refused.Client, e.ago(refused.Time), refused.Reason),
			cmp.Or(refused.Hint, fmt.Sprintf("run rocketmqtt check --client '%s' --user '%s' --topic '%s' to see which rule applies",
				refused.Client, refused.User, e.topic)))
	}
	return true
}

// refusedPublish returns the most recent refused publish to the topic, or nil.
func (e *explainer) refusedPublish() *Event {
	return find(e.a.Events(EventQuery{What: "publish refused", Limit: MaxPageSize}).Events, func(ev *Event) bool {
		return e.now.Sub(ev.Time) < recentWindow && (hasFact(ev, "topic", e.topic) || lacksRocketMQTopic(ev, e.topic))
	})
}

// lacksRocketMQTopic reports whether ev records a publish that was refused because RocketMQ has no
// topic for the first level of the given MQTT topic. It matches the text of the store's error.
func lacksRocketMQTopic(ev *Event, name string) bool {
	return strings.Contains(ev.About, fmt.Sprintf("%v: first-level topic %q ", store.ErrTopic, firstLevel(name)))
}

// firstLevel returns the first-level topic, which determines the name of the RocketMQ topic. A
// leading slash is ignored.
func firstLevel(name string) string { return topic.First(strings.TrimPrefix(name, "/")) }

func hasFact(ev *Event, name, value string) bool {
	return slices.Contains(strings.Split(ev.About, " "), name+"="+cloneTruncated(value)) || strings.HasSuffix(ev.About,
		name+"="+cloneTruncated(value))
}

func find(events []Event, is func(*Event) bool) *Event {
	for i := range events {
		if is(&events[i]) {
			return &events[i]
		}
	}
	return nil
}

// similarTopic returns a topic that clients do publish to and that differs from e.topic only in
// case, spaces or slashes. It returns "" if there is none.
func (e *explainer) similarTopic() string {
	for _, l := range e.a.TopTopics(false, MaxPageSize) {
		if l.Topic != e.topic && normalize(l.Topic) == normalize(e.topic) {
			return l.Topic
		}
	}
	return ""
}
