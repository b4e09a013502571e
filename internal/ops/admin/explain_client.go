package admin

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// checkClient looks up the client and reports where it is connected.
func (e *explainer) checkClient() bool {
	one, err := e.a.localClient(e.id)
	var adminErr *Error
	if errors.As(err, &adminErr) && adminErr.Kind == NotFound {
		e.out.isAbsent, e.out.isUnknown = true, e.lastEnd() == nil && e.lostBacklog() == nil
		return e.checkUser("") && e.explainAbsence()
	}
	if err != nil {
		return e.explainWithoutStore("failed to look up the client: " + err.Error())
	}
	// A client that keeps trying to connect here is unlikely to be connected to another node.
	if one.State == Elsewhere && (e.a.opts.Ready() != nil || e.a.opts.History.refused.isLasting(refusedConnect, e.id, e.now)) {
		return e.explainWithoutStore(
			"the client was last known to be on " + one.Node().describe() + ", but the view of " + e.here() + " may be out of date")
	}
	e.client = one
	kept := "its session ends when it disconnects"
	if one.Session != nil {
		kept = "its session expiry is " + formatExpiry(one.Session.Expiry)
	}
	switch one.State {
	case Online:
		e.step("client", "online on %s since %s, from %s; %s",
			e.here(), one.Connection.Since.Format(timeFormat), one.Connection.Address, kept)
	case Elsewhere:
		e.step("client", "online on %s; %s", one.Node().describe(), kept)
	default:
		e.step("client", "offline with a stored session%s", e.lastDisconnect())
		return e.checkUser(one.User)
	}
	return true
}

// explainWithoutStore looks for a cause in the nodes' memory, if the stored session is unknown.
func (e *explainer) explainWithoutStore(why string) bool {
	e.unknown(why)
	e.client = &Client{}
	if ev := e.lastEnd(); ev != nil && ev.What == session.ReportRefused && e.isRecent(&ev.Event) && e.a.opts.Sessions.Client(e.id) == nil {
		return e.explainAbsence()
	}
	_ = e.checkWaits() && e.checkConsumers() && e.checkStore()
	return false
}

func formatExpiry(seconds uint32) string {
	const never = 1<<32 - 1
	if seconds == never {
		return "unlimited"
	}
	for _, unit := range []struct {
		seconds uint32
		name    string
	}{{86400, "day"}, {3600, "hour"}, {60, "minute"}} {
		if seconds%unit.seconds == 0 {
			return plural(int64(seconds/unit.seconds), unit.name)
		}
	}
	return plural(int64(seconds), "second")
}

// lastEnd returns the last disconnect or refusal of the client, or of any client of the user in
// question. It returns nil if none is recorded.
func (e *explainer) lastEnd() *nodeEvent {
	isEnd := func(ev *Event) bool { return ev.What == disconnected || ev.What == session.ReportRefused }
	if user := truncate(e.question.User); user != "" {
		return e.newest(func(ev *Event) bool { return ev.User == user && isEnd(ev) })
	}
	return e.newestOfClient(isEnd)
}

func (e *explainer) newestOfClient(match func(*Event) bool) *nodeEvent {
	id := truncate(e.id)
	return e.newest(func(ev *Event) bool { return ev.Client == id && match(ev) })
}

// lastDisconnect returns a suffix that describes lastEnd, or "" if there is none.
func (e *explainer) lastDisconnect() string {
	switch ev := e.lastEnd(); {
	case ev == nil:
		return ""
	case ev.What == session.ReportRefused:
		return fmt.Sprintf(". It was refused %s: %s", e.when(ev), ev.Reason)
	default:
		return fmt.Sprintf(". It disconnected %s: %s", e.when(ev), cmp.Or(ev.Reason, "closed by the "+ev.By))
	}
}

// explainAbsence explains why the client has neither a connection nor a session.
func (e *explainer) explainAbsence() bool {
	const check = "check the exact spelling of the ID, the address and port that the device connects to, " +
		"and the events for failed handshakes"
	ev, lost := e.lastEnd(), e.lostBacklog()
	switch {
	case lost != nil && (ev == nil || !lost.last.Before(ev.last)):
		return e.stop("the client is not connected and has no session anymore, because "+lost.Reason, lost.Hint)
	case ev == nil && e.a.cluster.IsStandalone() && e.a.opts.History.events.hasAllEvents():
		return e.stop("no client with this ID has connected since the node started"+e.unnamedRefusals(), check)
	case ev == nil:
		kept := e.here() + " keeps only its own recent events"
		if len(e.question.Others) > 0 {
			kept = "the nodes keep only their recent events"
		}
		e.unknown(kept + ", and none of them says why the client is not connected")
		return e.stop("the client is not connected and has no persistent session"+e.unnamedRefusals(), check)
	case ev.What == session.ReportRefused:
		why, remedy := describeRefusal(ev, "publish to the will topic")
		return e.stop(fmt.Sprintf("the client was refused %s: %s", e.when(ev), why), remedy)
	}
	// many programs exit when a subscription is refused
	if refused := e.refusedSubscription(); refused != nil {
		return e.stopAtSubscription(refused)
	}
	return e.stop(fmt.Sprintf("the client disconnected %s (%s) and has no persistent session",
		e.when(ev), cmp.Or(ev.Reason, "closed by the "+ev.By))+e.unnamedRefusals(), keepSession)
}

// unnamedRefusals returns a suffix for a client that is not connected, or "".
func (e *explainer) unnamedRefusals() string {
	own := evidence{Node: e.self, Unnamed: e.a.opts.History.refused.latestUnnamed(e.now)}
	for _, one := range append([]evidence{own}, e.question.Others...) {
		if one.Unnamed != "" {
			return ". It may be among the connections that are refused" + onNode(one.Node) + " before their ID is known: " + one.Unnamed
		}
	}
	return ""
}

// checkSubscription looks for a subscription that matches the topic.
func (e *explainer) checkSubscription() bool {
	refused := e.refusedSubscription()
	var denied, closedGroup string // filters
	var closedBy *acl.Permissions
	var names []string
	for _, f := range e.client.Filters {
		if !f.Given { // nobody chose it, so it cannot be misspelled
			names = append(names, f.Filter)
		}
		switch keptOutBy := e.keptOutOf(f.Filter); {
		case !f.matches(e.topic, e.id):
		case keptOutBy != nil:
			closedGroup, closedBy = f.Filter, keptOutBy
		case f.Only != nil && !f.Only(e.topic):
			denied = f.Filter
		default:
			e.step("filter", "%s matches, with QoS %d",
				cmp.Or(map[bool]string{true: "the client's own p2p topic"}[f.Given], f.Filter), f.QoS)
			e.noteLateSubscription()
			return true
		}
	}
	switch held := e.heldFilter(); {
	case held != "":
		return e.stopAtHeldFilter(held)
	case closedGroup != "":
		return e.stop("the client is not allowed to join the group "+closedGroup, closedBy.RemedyForGroup(closedGroup))
	case denied != "":
		return e.explainDeniedRead(denied)
	case refused != nil:
		return e.stopAtSubscription(refused)
	case e.client.Session == nil && e.client.State == Elsewhere:
		e.unknownElsewhere("the client's subscriptions")
		return false
	case len(names) == 0:
		return e.stop("the client has no subscriptions", "subscribe to "+e.topic)
	}
	filter, why := nearestMiss(names, e.topic)
	return e.stop(fmt.Sprintf("the topic matches none of the client's filters: %s%s", filter, why), fmt.Sprintf("subscribe to %s", e.topic))
}

// permissions returns the rules of the client's connection to this node, or else its possible ones.
func (e *explainer) permissions() []*acl.Permissions {
	if c := e.a.opts.Sessions.Client(e.id); c != nil {
		return []*acl.Permissions{c.Permissions()}
	}
	return e.a.opts.Sessions.PossiblePermissions(e.id, e.client.User)
}

// keptOutOf returns the rules that do not let the client join the group of a filter. It returns nil
// if the client may be able to join, or if the filter is not shared.
func (e *explainer) keptOutOf(filter string) (may *acl.Permissions) {
	if !strings.HasPrefix(filter, "$share/") {
		return nil
	}
	for _, may = range e.permissions() {
		if may.MayJoin(filter).Allowed {
			return nil
		}
	}
	return may
}

// explainDeniedRead is for a client whose subscription matches a topic that it may not read.
func (e *explainer) explainDeniedRead(filter string) bool {
	for _, may := range e.permissions() {
		if d, _ := may.MaySubscribe(filter); d.ByFilter {
			return e.stop(fmt.Sprintf("the client is not allowed to use the filter %s (%s)", filter, d.Source),
				"subscribe with another filter, or change that rule")
		}
	}

	cause := "the client is not allowed to read this topic"
	if c := e.a.opts.Sessions.Client(e.id); c != nil {
		if d := c.MayRead(e.topic); !d.Allowed {
			cause += " (" + cmp.Or(d.Source, "no matching rule") + ")"
		}
	}
	return e.stop(cause, permissionRemedy(e.client.User, "read this topic"))
}

// refusedSubscription returns the client's most recent refused subscription that matches the topic,
// or nil. If no topic was given, any filter matches.
func (e *explainer) refusedSubscription() *nodeEvent {
	return e.newestOfClient(func(ev *Event) bool {
		return ev.What == session.ReportSubscriptionRefused && e.isRecent(ev) &&
			(e.topic == "" || (&Filter{Filter: ev.details.filter}).matches(e.topic, e.id))
	})
}

// heldFilter is like refusedSubscription for a subscription that waits for room on the disk.
func (e *explainer) heldFilter() string {
	if c := e.a.opts.Sessions.Client(e.id); c != nil {
		for _, filter := range c.HeldFilters() {
			if e.topic == "" || (&Filter{Filter: filter}).matches(e.topic, e.id) {
				return filter
			}
		}
	}
	return ""
}

func (e *explainer) stopAtHeldFilter(filter string) bool {
	return e.stop(fmt.Sprintf("the client's subscription to %q is waiting, because the disk is full", filter),
		"free disk space; rocketmqtt status shows what takes it up. The subscription then begins by itself")
}

func (e *explainer) stopAtSubscription(refused *nodeEvent) bool {
	why, remedy := describeRefusal(refused, fmt.Sprintf("read %q", refused.details.filter))
	return e.stop(fmt.Sprintf("the client's subscription was refused %s: %s", e.when(refused), why), cmp.Or(refused.Hint, remedy))
}

// checkRefusals runs if no topic was given. It checks whether the client's current connection was
// refused a publish, or a subscription that it still lacks.
func (e *explainer) checkRefusals() bool {
	c := e.client.Connection
	if c == nil {
		return true
	}
	if held := e.heldFilter(); held != "" {
		return e.stopAtHeldFilter(held)
	}
	if ev := e.refusedSubscription(); ev != nil && ev.last.After(c.Since) &&
		!slices.ContainsFunc(e.client.Filters, func(f Filter) bool { return f.Filter == ev.details.filter }) {
		return e.stopAtSubscription(ev)
	}
	if ev := e.newestOfClient(func(ev *Event) bool {
		return ev.What == session.ReportPublishRefused && ev.last.After(c.Since)
	}); ev != nil {
		why, remedy := describeRefusal(ev, "publish to that topic")
		text := fmt.Sprintf("its publish to %q was refused %s: %s", ev.details.topic, e.when(ev), why)
		if e.a.opts.History.refused.isLasting(refusedPublish, e.id, e.now) {
			return e.stop("the client keeps being refused: "+text, remedy)
		}
		e.step("client", "%s", text)
	}
	return true
}

// matches reports whether f delivers messages on the given topic to the client with the given ID.
func (f *Filter) matches(name, id string) bool {
	if f.Given {
		return topic.Addressee(name) == id
	}
	_, inner, _, err := topic.ParseShare(f.Filter)
	return err == nil && topic.Match(inner, name)
}

// unsentMessage returns the newest report that a message on the topic was not sent to the client,
// or nil.
func (e *explainer) unsentMessage() *nodeEvent {
	return e.newestOfClient(func(ev *Event) bool {
		return ev.What == session.ReportNotSent && e.isRecent(ev) && ev.details.topic == truncate(e.topic)
	})
}

// checkDelivery looks for anything that prevents delivery although a subscription matches.
func (e *explainer) checkDelivery() bool {
	if ev := e.unsentMessage(); ev != nil && (e.last == nil || !ev.last.Before(*e.last.Time)) {
		return e.stop(fmt.Sprintf("a message was not sent to the client %s: %s", e.when(ev), ev.Reason), cmp.Or(ev.Hint, lookUpReason))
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
	if qos == 0 && e.client.State == Offline && !e.isQueued() {
		return e.stop("the client is offline and subscribed with QoS 0, and QoS 0 messages are only delivered to connected clients",
			"subscribe and publish with QoS 1, or add the topic to queueQos0")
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
	rest := e.connectedMembers()[truncate(name)]
	for _, other := range e.question.Others {
		there := other.Groups[truncate(name)]
		rest = groupMembers{rest.Count + there.Count, cmp.Or(rest.Example, there.Example)}
	}

	stored, _ := e.a.storedMembers() // without the store, only the connected members are known
	for _, g := range mergeGroups(stored, []answer[groupParts]{{value: e.a.groupParts(stored)}}) {
		i := slices.IndexFunc(g.Members, func(id string) bool { return id != e.id })
		if g.Name == name && i >= 0 {
			rest = groupMembers{max(rest.Count, g.Count-1), g.Members[i]}
		}
	}

	return rest.Count == 0 || e.stop(
		fmt.Sprintf("the client shares %s with other clients (%s, including %s), and each message goes to only one member",
			name, e.atLeast(rest.Count), rest.Example), "subscribe without $share/ to receive every message")
}
