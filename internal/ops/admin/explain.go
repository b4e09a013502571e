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

// Explanation is the way of a message to a client, step by step, until something stops it.
type Explanation struct {
	Steps  []Step `json:"steps"`
	Cause  string `json:"cause,omitempty" doc:"What stops the message. Without it, nothing that this node can see."`
	Remedy string `json:"remedy,omitempty"`
}

// Step is what one look has shown.
type Step struct {
	About string `json:"about" enum:"topic,client,filter,delivery"`
	Text  string `json:"text"`
}

const (
	lookBackEvents = 50          // of a client, the newest
	recently       = time.Hour   // how old an event may be that explains what is now
	manyTakeovers  = 3           // of a client's connections, within the next time: two clients have its id
	takeoverTime   = time.Minute // between the oldest and the newest of them
)

// explaining is one Explain under way. Each look adds steps, and reports whether the message comes so far.
type explaining struct {
	a      *Admin
	topic  string
	id     string
	now    time.Time
	out    *Explanation
	client *Client // nil until it is found
	events []Event // of the client, the newest first
	silent string  // nothing was published, as far as the log tells
}

// Explain says why messages of a topic do not reach a client, or whether they do. Either may be empty: then the other alone is looked at. It may wait for the store.
func (a *Admin) Explain(name, client string) (*Explanation, error) {
	if name == "" && client == "" {
		return nil, &Error{Kind: Invalid, Title: "there is nothing to explain", Hint: "name a topic, a client, or both"}
	}
	e := &explaining{a: a, topic: name, id: client, now: time.Now(), out: &Explanation{Steps: []Step{}}}
	var looks []func() bool
	if name != "" {
		looks = append(looks, e.mayBePublished, e.isTaken, e.wasPublished)
	}
	if client != "" {
		looks = append(looks, e.keepsItsConnection, e.isKnown)
		if name != "" {
			looks = append(looks, e.hasFilter, e.isSent)
		}
		looks = append(looks, e.keepsUp)
	}
	for _, look := range looks {
		if !look() {
			return e.out, nil
		}
	}
	if e.silent != "" {
		e.stop(e.silent, fmt.Sprintf("publish one: rocketmqtt pub -t '%s' -q 1 -m test", name))
	}
	return e.out, nil
}

func (e *explaining) step(about, format string, args ...any) {
	e.out.Steps = append(e.out.Steps, Step{about, fmt.Sprintf(format, args...)})
}

// stop says what the cause is.
func (e *explaining) stop(cause, remedy string) bool {
	e.out.Cause, e.out.Remedy = cause, remedy
	return false
}

// ago is how long ago t was, for people.
func (e *explaining) ago(t time.Time) string {
	d := max(e.now.Sub(t), 0)
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s ago", int(d.Seconds()))
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min ago", int(d.Minutes()))
	}
	return fmt.Sprintf("%d h ago", int(d.Hours()))
}

func (e *explaining) mayBePublished() bool {
	switch {
	case strings.ContainsAny(e.topic, "+#"):
		return e.stop(fmt.Sprintf("%q is a filter, no topic", e.topic), "name the topic as it is published, without + and #")
	case !topic.ValidName(e.topic):
		return e.stop(fmt.Sprintf("%q is no topic that MQTT allows", e.topic), "it needs 1 to 65535 bytes of UTF-8, without U+0000")
	case !router.MayPublish(topic.First(e.topic)):
		return e.stop("clients may not publish to this topic: its first level is reserved", "use another first level")
	}
	return true
}

// isTaken finds out whether the store takes messages, whatever their topic.
func (e *explaining) isTaken() bool {
	err := e.a.opts.Accepting()
	if err == nil {
		return true
	}
	p := ProblemOf(err.Error())
	return e.stop("this node takes no messages: "+p.Text, cmp.Or(p.Hint, "rocketmqtt doctor looks for the reason"))
}

// wasPublished looks for messages of the topic, and for those that were refused.
func (e *explaining) wasPublished() bool {
	seen, err := e.a.Messages(e.topic)
	refused := e.refusedPublish()
	switch {
	case err != nil:
		e.step("topic", "the log could not be looked at: %v", err)
	case len(seen.Messages) > 0:
		last := &seen.Messages[0]
		when := "lately"
		if last.Time != nil {
			when = e.ago(*last.Time)
		}
		e.step("topic", "the last message came %s, with QoS %d", when, last.QoS)
		if refused != nil && (last.Time == nil || refused.Time.Before(*last.Time)) {
			refused = nil // it works now
		}
	default:
		e.silent = "nothing was published to this topic lately"
		if near := e.nearTopic(); near != "" {
			e.silent += fmt.Sprintf(", but to %s", near)
		}
		e.step("topic", "no message of QoS 1 or 2 is at the end of the log")
	}
	if refused != nil && hasNoPlace(refused, e.topic) {
		return e.stop(fmt.Sprintf("first level %q gets no topic in RocketMQ: it is beyond the limit, maxFirstTopics=%s, or RocketMQ refuses the name", firstLevel(e.topic), e.a.setting("maxFirstTopics")),
			"raise maxFirstTopics, set defaultTopic, or use a first level that has a topic")
	}
	if refused != nil {
		return e.stop(fmt.Sprintf("a message of client %q to it was refused %s: %s", refused.Client, e.ago(refused.Time), refused.Reason), cmp.Or(refused.Hint, fmt.Sprintf("rocketmqtt check --client '%s' --user '%s' --topic '%s' says which rule decides", refused.Client, refused.User, e.topic)))
	}
	return true
}

// refusedPublish finds the last message to the topic that was not taken; nil: there is none.
func (e *explaining) refusedPublish() *Event {
	return find(e.a.Events(EventQuery{What: "publish refused", Limit: MostListed}).Events, func(ev *Event) bool {
		return e.now.Sub(ev.Time) < recently && (hasFact(ev, "topic", e.topic) || hasNoPlace(ev, e.topic))
	})
}

// hasNoPlace reports whether a message was refused since the store has no place for the first level of this topic.
func hasNoPlace(ev *Event, name string) bool {
	return strings.Contains(ev.About, fmt.Sprintf("%v: first level %q ", store.ErrTopic, firstLevel(name)))
}

// firstLevel is what a RocketMQ topic is named after: a slash at the beginning does not count.
func firstLevel(name string) string { return topic.First(strings.TrimPrefix(name, "/")) }

func hasFact(ev *Event, name, value string) bool {
	return slices.Contains(strings.Split(ev.About, " "), name+"="+short(value)) || strings.HasSuffix(ev.About, name+"="+short(value))
}

func find(events []Event, is func(*Event) bool) *Event {
	for i := range events {
		if is(&events[i]) {
			return &events[i]
		}
	}
	return nil
}

// nearTopic is a topic that clients do publish to and that is nearly this one; empty: none.
func (e *explaining) nearTopic() string {
	for _, l := range e.a.Loudest(false, MostListed) {
		if l.Topic != e.topic && plain(l.Topic) == plain(e.topic) {
			return l.Topic
		}
	}
	return ""
}
