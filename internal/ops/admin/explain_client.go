package admin

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// checkTakeovers checks whether another client with the same ID keeps taking over the session.
func (e *explainer) checkTakeovers() bool {
	e.events = e.a.Events(EventQuery{Client: e.id, Limit: lookBackEvents}).Events
	var taken []Event
	for _, ev := range e.events {
		if ev.Code == mqtt.SessionTakenOver.String() && e.now.Sub(ev.Time) < takeoverWindow {
			taken = append(taken, ev)
		}
	}
	if len(taken) < takeoverThreshold {
		return true
	}
	from := taken[0].Address
	for _, ev := range taken {
		if host(ev.Address) != host(from) {
			from += " and " + ev.Address
			break
		}
	}
	return e.stop(fmt.Sprintf("the session was taken over %d times within a minute, so two clients are using this ID (from %s)",
		len(taken), from), "give each client a unique ID")
}

func host(address string) string { return address[:max(strings.LastIndexByte(address, ':'), 0)] }

// checkClient looks up the client and reports where it is connected.
func (e *explainer) checkClient() bool {
	one, err := e.a.Client(e.id)
	var adminErr *Error
	if errors.As(err, &adminErr) && adminErr.Kind == NotFound {
		return e.explainAbsence()
	}
	if err != nil {
		return e.stop(err.Error(), "try again; /readyz reports the cause")
	}
	e.client = one
	kept := "its session ends when it disconnects"
	if one.Session != nil {
		kept = "its session expiry is " + formatExpiry(one.Session.Expiry)
	}
	switch one.State {
	case Online:
		e.step("client", "online on this node since %s, from %s; %s",
			one.Connection.Since.Format(time.DateTime), one.Connection.Address, kept)
	case Elsewhere:
		e.step("client", "online on another node; %s", kept)
	default:
		e.step("client", "offline with a stored session%s", e.lastDisconnect())
	}
	return true
}

func formatExpiry(seconds uint32) string {
	const never = 1<<32 - 1
	if seconds == never {
		return "unlimited"
	}
	return (time.Duration(seconds) * time.Second).String()
}

// lastDisconnect returns a suffix that describes the client's last disconnect or refusal, or "" if
// none is recorded.
func (e *explainer) lastDisconnect() string {
	ev := find(e.events, func(ev *Event) bool { return ev.What == "disconnected" || ev.What == "client refused" })
	if ev == nil {
		return ""
	}
	if ev.What == "client refused" {
		return fmt.Sprintf(". It was refused %s: %s", e.ago(ev.Time), ev.Reason)
	}
	return fmt.Sprintf(". It disconnected %s: %s", e.ago(ev.Time), cmp.Or(ev.Reason, "closed by the "+ev.By))
}

// explainAbsence explains why the client has neither a connection nor a session.
func (e *explainer) explainAbsence() bool {
	ev := find(e.events, func(ev *Event) bool { return ev.What == "disconnected" || ev.What == "client refused" })
	switch {
	case ev == nil:
		return e.stop("no client with this ID has connected since the node started",
			"check the exact spelling of the ID, and the address and port that the device connects to")
	case ev.What == "client refused":
		return e.stop(fmt.Sprintf("the client was refused %s: %s", e.ago(ev.Time), ev.Reason),
			cmp.Or(ev.Hint, "look up the reason in docs/log-messages.md"))
	}
	// many programs exit when a subscription is refused
	if refused := e.refusedSubscription(); refused != nil {
		return e.stopAtSubscription(refused)
	}
	return e.stop(fmt.Sprintf("the client disconnected %s (%s) and has no persistent session",
		e.ago(ev.Time), cmp.Or(ev.Reason, "closed by the "+ev.By)),
		"connect with clean start off and a session expiry, so that messages are kept while the client is offline")
}

// checkSubscription looks for a subscription that matches the topic.
func (e *explainer) checkSubscription() bool {
	refused := e.refusedSubscription()
	var denied bool
	var names []string
	for _, f := range e.client.Filters {
		names = append(names, f.Filter)
		switch {
		case !f.matches(e.topic, e.id):
		case f.Only != nil && !f.Only(e.topic):
			denied = true
		default:
			e.step("filter", "%s matches, with QoS %d",
				cmp.Or(map[bool]string{true: "the client's own p2p topic"}[f.Given], f.Filter), f.QoS)
			return true
		}
	}
	switch {
	case denied:
		return e.stop("the client is not allowed to read this topic", e.ruleHint())
	case refused != nil:
		return e.stopAtSubscription(refused)
	case len(names) == 0 && e.client.State == Elsewhere:
		return e.stop("only the node that the client is connected to knows its subscriptions", "run the check on that node")
	case len(names) == 0:
		return e.stop("the client has no subscriptions", "subscribe to "+e.topic)
	}
	filter, why := nearestMiss(names, e.topic)
	return e.stop(fmt.Sprintf("the topic matches none of the client's filters: %s%s", filter, why), fmt.Sprintf("subscribe to %s", e.topic))
}

// refusedSubscription returns the client's most recent refused subscription that matches the topic,
// or nil.
func (e *explainer) refusedSubscription() *Event {
	return find(e.events, func(ev *Event) bool {
		filter, of := strings.CutPrefix(ev.About, "filter=")
		filter, _, _ = strings.Cut(filter, " ")
		return of && ev.What == "subscription refused" && e.now.Sub(ev.Time) < recentWindow && topic.Match(filter, e.topic)
	})
}

func (e *explainer) stopAtSubscription(refused *Event) bool {
	return e.stop(fmt.Sprintf("the client's subscription was refused %s: %s (%s)", e.ago(refused.Time), refused.Reason, refused.About),
		cmp.Or(refused.Hint, e.ruleHint()))
}

func (e *explainer) ruleHint() string {
	return fmt.Sprintf("run rocketmqtt check --client '%s' --topic '%s' to see which rule applies, then add a rule that allows access",
		e.id, e.topic)
}

// matches reports whether f delivers messages on the given topic to the client with the given ID.
func (f *Filter) matches(name, id string) bool {
	if f.Given {
		return topic.Addressee(name) == id
	}
	_, inner, _, err := topic.ParseShare(f.Filter)
	return err == nil && topic.Match(inner, name)
}

// checkDelivery looks for anything that prevents delivery although a subscription matches.
func (e *explainer) checkDelivery() bool {
	if ev := find(e.events, func(ev *Event) bool {
		return ev.What == "message not sent" && e.now.Sub(ev.Time) < recentWindow && hasFact(ev, "topic", e.topic)
	}); ev != nil {
		return e.stop(fmt.Sprintf("a message was not sent to the client %s: %s", e.ago(ev.Time), ev.Reason),
			cmp.Or(ev.Hint, "look up the reason in docs/log-messages.md"))
	}
	direct, qos := false, byte(0)
	var shared, noLocal string
	for _, f := range e.client.Filters {
		if !f.matches(e.topic, e.id) {
			continue
		}
		qos = max(qos, f.QoS)
		if strings.HasPrefix(f.Filter, "$share/") {
			shared = f.Filter
			continue
		}
		direct = true
		if f.NoLocal {
			noLocal = f.Filter
		}
	}
	if qos == 0 && e.client.State == Offline {
		return e.stop("the client is offline and subscribed with QoS 0, and QoS 0 messages are only delivered to connected clients",
			"subscribe and publish with QoS 1")
	}
	if noLocal != "" {
		e.step("filter", "%s has No Local set, so the client does not receive its own messages", noLocal)
	}
	if !direct && shared != "" {
		return e.checkSharedGroup(shared)
	}
	return true
}

// checkSharedGroup checks whether another member of a shared subscription group may have received
// the message.
func (e *explainer) checkSharedGroup(name string) bool {
	groups, err := e.a.Groups()
	if err != nil {
		return true
	}
	for _, g := range groups {
		if g.Name != name || g.Count < 2 {
			continue
		}
		for _, m := range g.Members {
			if m != e.id {
				return e.stop(
					fmt.Sprintf("the client shares %s with other clients (%d, including %s), and each message goes to only one member",
						name, g.Count-1, m), "subscribe without $share/ to receive every message")
			}
		}
	}
	return true
}

// checkBacklog checks whether the client keeps up with the messages that are sent to it.
func (e *explainer) checkBacklog() bool {
	c := e.client.Connection
	switch {
	case e.client.State == Offline:
		ev := find(e.events, func(ev *Event) bool { return ev.What == "client refused" })
		if ev != nil {
			return e.stop(fmt.Sprintf("the client is offline, and was refused %s: %s", e.ago(ev.Time), ev.Reason),
				cmp.Or(ev.Hint, "look up the reason in docs/log-messages.md"))
		}
		return e.stop("the client is offline, so its messages are kept in its session",
			"reconnect with the same client ID and clean start off")
	case c == nil:
		return true
	case c.Unacknowledged >= c.Window:
		return e.stop(fmt.Sprintf("delivery is paused because the client has too many unacknowledged messages (%d)", c.Unacknowledged),
			"the client is stuck or does not send PUBACK: restart it, or make it acknowledge each message before processing it")
	case c.Full:
		return e.stop("the client is not reading the data that is sent to it",
			"the client is stuck, or its network is too slow for its subscriptions")
	case c.Behind:
		return e.stop(fmt.Sprintf("the client is %d log records behind, and is catching up in order", c.Lag),
			"wait, or make the client acknowledge faster; several clients can split the load with $share/")
	}
	e.step("delivery", "the client is keeping up: %d sent, %d not yet acknowledged", c.Sent, c.Unacknowledged)
	return true
}
