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

// keepsItsConnection finds out whether somebody else with the same id ends the client's connection again and again.
func (e *explaining) keepsItsConnection() bool {
	e.events = e.a.Events(EventQuery{Client: e.id, Limit: lookBackEvents}).Events
	var taken []Event
	for _, ev := range e.events {
		if ev.Code == mqtt.SessionTakenOver.String() && e.now.Sub(ev.Time) < takeoverTime {
			taken = append(taken, ev)
		}
	}
	if len(taken) < manyTakeovers {
		return true
	}
	from := taken[0].Address
	for _, ev := range taken {
		if host(ev.Address) != host(from) {
			from += " and " + ev.Address
			break
		}
	}
	return e.stop(fmt.Sprintf("its connection was taken over %d times within a minute: two clients have this id (from %s)", len(taken), from), "give each client an id of its own")
}

func host(address string) string { return address[:max(strings.LastIndexByte(address, ':'), 0)] }

// isKnown says where the client is.
func (e *explaining) isKnown() bool {
	one, err := e.a.Client(e.id)
	var no *Error
	if errors.As(err, &no) && no.Kind == NotFound {
		return e.explainAbsence()
	}
	if err != nil {
		return e.stop(err.Error(), "try again; /readyz says what is wrong")
	}
	e.client = one
	kept := "no session is kept when it leaves"
	if one.Session != nil {
		kept = "its session is kept for " + lasts(one.Session.Expiry)
	}
	switch one.State {
	case Online:
		e.step("client", "online at this node since %s, from %s; %s", one.Connection.Since.Format(time.DateTime), one.Connection.Address, kept)
	case Elsewhere:
		e.step("client", "online at another node; %s", kept)
	default:
		e.step("client", "away; its session waits%s", e.lastEnding())
	}
	return true
}

func lasts(seconds uint32) string {
	const never = 1<<32 - 1
	if seconds == never {
		return "ever"
	}
	return (time.Duration(seconds) * time.Second).String()
}

// lastEnding is why the client is not there.
func (e *explaining) lastEnding() string {
	ev := find(e.events, func(ev *Event) bool { return ev.What == "disconnected" || ev.What == "client refused" })
	if ev == nil {
		return ""
	}
	if ev.What == "client refused" {
		return fmt.Sprintf(". It was refused %s: %s", e.ago(ev.Time), ev.Reason)
	}
	return fmt.Sprintf(". It left %s: %s", e.ago(ev.Time), cmp.Or(ev.Reason, "ended by the "+ev.By))
}

// explainAbsence says why there is no such client.
func (e *explaining) explainAbsence() bool {
	ev := find(e.events, func(ev *Event) bool { return ev.What == "disconnected" || ev.What == "client refused" })
	switch {
	case ev == nil:
		return e.stop("no client with this id was here since the node started", "compare the id letter by letter, and look at the address and the port that the device connects to")
	case ev.What == "client refused":
		return e.stop(fmt.Sprintf("the client was refused %s: %s", e.ago(ev.Time), ev.Reason), cmp.Or(ev.Hint, "docs/operations.md explains the reason"))
	}
	if refused := e.refusedSubscription(); refused != nil { // many programs end then
		return e.stopAtSubscription(refused)
	}
	return e.stop(fmt.Sprintf("the client left %s (%s), and no session was kept for it", e.ago(ev.Time), cmp.Or(ev.Reason, "ended by the "+ev.By)),
		"have it connect with clean start off and a session expiry, and messages wait for it")
}

// hasFilter looks for a subscription that the topic matches.
func (e *explaining) hasFilter() bool {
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
			e.step("filter", "%s matches, with QoS %d", cmp.Or(map[bool]string{true: "its own p2p topic"}[f.Given], f.Filter), f.QoS)
			return true
		}
	}
	switch {
	case denied:
		return e.stop("the client may not read this topic", e.findRule())
	case refused != nil:
		return e.stopAtSubscription(refused)
	case len(names) == 0 && e.client.State == Elsewhere:
		return e.stop("only the node that has the client knows its filters", "ask that node")
	case len(names) == 0:
		return e.stop("the client has subscribed to nothing", "subscribe to "+e.topic)
	}
	filter, why := nearestMiss(names, e.topic)
	return e.stop(fmt.Sprintf("none of its filters matches: %s%s", filter, why), fmt.Sprintf("subscribe to %s", e.topic))
}

// refusedSubscription finds the client's last subscription to this topic that was refused; nil: there is none.
func (e *explaining) refusedSubscription() *Event {
	return find(e.events, func(ev *Event) bool {
		filter, of := strings.CutPrefix(ev.About, "filter=")
		filter, _, _ = strings.Cut(filter, " ")
		return of && ev.What == "subscription refused" && e.now.Sub(ev.Time) < recently && topic.Match(filter, e.topic)
	})
}

func (e *explaining) stopAtSubscription(refused *Event) bool {
	return e.stop(fmt.Sprintf("its subscription was refused %s: %s (%s)", e.ago(refused.Time), refused.Reason, refused.About), cmp.Or(refused.Hint, e.findRule()))
}

func (e *explaining) findRule() string {
	return fmt.Sprintf("rocketmqtt check --client '%s' --topic '%s' says which rule decides; add one that allows it", e.id, e.topic)
}

// matches reports whether the client id gets messages of this topic through f.
func (f *Filter) matches(name, id string) bool {
	if f.Given {
		return topic.Addressee(name) == id
	}
	_, inner, _, err := topic.ParseShare(f.Filter)
	return err == nil && topic.Match(inner, name)
}

// isSent looks for what keeps a message of a filter that matches from being sent to this client.
func (e *explaining) isSent() bool {
	if ev := find(e.events, func(ev *Event) bool {
		return ev.What == "message not sent" && e.now.Sub(ev.Time) < recently && hasFact(ev, "topic", e.topic)
	}); ev != nil {
		return e.stop(fmt.Sprintf("a message was not sent to it %s: %s", e.ago(ev.Time), ev.Reason), cmp.Or(ev.Hint, "docs/operations.md explains the reason"))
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
	if qos == 0 && e.client.State == Away {
		return e.stop("it is away, and has subscribed with QoS 0: such messages are for those who are connected", "subscribe and publish with QoS 1")
	}
	if noLocal != "" {
		e.step("filter", "%s has No Local: the client does not get what it publishes itself", noLocal)
	}
	if !direct && shared != "" {
		return e.sharesAlone(shared)
	}
	return true
}

// sharesAlone says who else may have got the message.
func (e *explaining) sharesAlone(name string) bool {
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
				return e.stop(fmt.Sprintf("it shares %s with %d others, such as %s: each message goes to one of them", name, g.Count-1, m), "subscribe without $share/ to get all messages")
			}
		}
	}
	return true
}

// keepsUp looks whether the client takes what it is sent.
func (e *explaining) keepsUp() bool {
	c := e.client.Connection
	switch {
	case e.client.State == Away:
		ev := find(e.events, func(ev *Event) bool { return ev.What == "client refused" })
		if ev != nil {
			return e.stop(fmt.Sprintf("it is away, and was refused %s: %s", e.ago(ev.Time), ev.Reason), cmp.Or(ev.Hint, "docs/operations.md explains the reason"))
		}
		return e.stop("the client is away: its messages wait in its session", "connect it with the same client id and clean start off")
	case c == nil:
		return true
	case c.Unacknowledged >= c.Window:
		return e.stop(fmt.Sprintf("it has not acknowledged %d messages, and is sent no more", c.Unacknowledged), "its program hangs, or does not send PUBACK: restart it, or have it acknowledge before it works on a message")
	case c.Full:
		return e.stop("it does not read what it is sent", "its program hangs, or its network is too slow for what it has subscribed to")
	case c.Behind:
		return e.stop(fmt.Sprintf("it is %d records of the log behind, and gets everything in order", c.Lag), "wait, or have it acknowledge faster; several clients can share the work with $share/")
	}
	e.step("delivery", "it keeps up: %d sent, %d not acknowledged yet", c.Sent, c.Unacknowledged)
	return true
}
