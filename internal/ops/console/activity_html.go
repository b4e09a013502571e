package console

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

var eventKinds = []option{
	{"", "all"},
	{"disconnected", "disconnects"},
	{"refused", "all refusals"},
	{"client refused", "refused connects"},
	{"publish refused", "refused publishes"},
	{"subscription refused", "refused subscriptions"},
	{"not sent", "messages not sent"},
	{"backlog lost", "lost backlogs"},
}

func (p *activityPage) render(bool) content {
	half := attr("class", "short")
	repeats := either(p.Unfolded, "each", "")
	older := p.Nodes.address("/activity", "client", p.Client, "user", p.User, "what", p.What, "repeats", repeats,
		either(p.Older != "", "older", "before"), cmp.Or(p.Older, strconv.FormatInt(p.Next, 10)))
	return content{title: "Activity", menu: "/activity", body: group(
		el("div.head.title", el("h1", "Activity"), pauseButton()),
		el("form.bar", local("action", "/activity"),
			textField("Client ID", "client", p.Client, "", half), textField("User", "user", p.User, "", half),
			dropDown("Event", "what", p.What, eventKinds),
			dropDown("Repeats", "repeats", repeats, []option{{"", "combined"}, {"each", "listed separately"}}),
			p.Nodes.field(), el("button", "Show")),
		el("div#live-activity", live(),
			coverageNotice(p.Coverage), eventTable(p.Events, "No recent event matches."),
			el("p.pages", when(p.Next != 0 || p.Older != "", el("a", attr("rel", "next"), href(older), "Older")))),
	)}
}

// eventTable lists events, or shows the given text if there are none.
func eventTable(events []admin.Event, none string) node {
	if len(events) == 0 {
		return el("p.card.empty", none)
	}
	return table("table.list.stacked.events", headings("Time", "Event", "Subject", "Details"), each(events, eventRow))
}

// eventTitles replaces the values of Event.What that the API keeps for the sake of programs.
var eventTitles = map[string]string{
	"client refused": "connect refused", "client cut off": "disconnected", "client held back": "throttled",
	"follow": "start trace", "follow no longer": "stop trace", "set user": "set password",
}

func eventRow(e *admin.Event) node {
	at := timestamp(e.Time)
	if e.First != nil && e.Last != nil {
		at = group(timestamp(*e.Last), el("small", "since ", timestamp(*e.First)))
	}

	by, subject, details := closedBy[e.By], clientOfEvent(e), detailsOfEvent(e)
	if e.ByOperator {
		by, subject, details = byOperator(e.User), subjectOfAction(e), resultOfAction(e)
	}
	return el("tr",
		el("td", at, when(e.NodeID != "", el("small", "on ", nodeTag(e.NodeID, e.NodeName)))),
		el("td", capital(cmp.Or(eventTitles[e.What], e.What)), when(e.Count > 1, " ", el("b.times", "×", count(e.Count))), " ",
			small("", by)),
		el("td", subject), el("td", details))
}

// closedBy describes the values of Event.By.
var closedBy = map[string]string{
	admin.ByClient: "by the client", admin.ByServer: "by the broker", admin.ByNetwork: "without DISCONNECT",
}

// byOperator names the operator. A command on the node's own machine has no login.
func byOperator(name string) string {
	switch name {
	case "":
		return "by an operator"
	case api.SocketUser:
		return "at the command line"
	}
	return "by " + name
}

func clientOfEvent(e *admin.Event) node {
	hasUser := e.User != "" && e.User != e.Client && !admin.IsConsumer(e.Client, e.User)
	return group(when(e.Client != "", clientLink(e.Client)), when(hasUser, el("small", "user ", userLink(e.User))),
		when(hasPort(e.Address), el("small", e.Address)))
}

func eventReason(e *admin.Event) string {
	return either(e.IsNormalDisconnect(), cmp.Or(e.Reason, "Normal disconnect"), e.Reason)
}

func detailsOfEvent(e *admin.Event) node {
	// a client's text stays as it is
	reason := either(e.By == admin.ByClient, eventReason(e), capital(eventReason(e)))
	return group(reason, when(e.Code != "" && !e.IsNormalDisconnect(), " ", tag(e.Code)), small("", eventDetails(e)),
		when(e.Hint != "", el("small", advice(capital(fillIn(e.Hint, e.User))))))
}

// subjectOfAction links the first client or user, which is the one that a filtered list asked for.
func subjectOfAction(e *admin.Event) node {
	t := e.Target
	if t == nil || len(t.Names) == 0 {
		return el("span.clamped", attr("title", showText(e.About)), e.About)
	}
	first := subjectLink(health.Subject{Kind: t.Kind, Name: t.Names[0]}, t.Names[0])
	others := when(t.Count > 1, " and ", el("span", attr("title", showText(e.About)), termtext.Plural(t.Count-1, "other "+t.Kind)))
	// For clients, About may say more, such as the time of a rewind. For users, it lists the names.
	saysMore := t.Kind == health.ClientSubject && e.About != t.Names[0]
	return group(first, others, when(saysMore, el("small", e.About)))
}

func resultOfAction(e *admin.Event) node {
	return group(when(e.Reason != admin.ActionDone, el("span.denied", "Failed: ", e.Reason)), small("", readableFields(e.Fields)),
		when(e.User != api.SocketUser, small("from ", e.Address)))
}

// eventDetails returns the fields of a client's event. A node of version 0.6 sends only their text.
func eventDetails(e *admin.Event) string {
	return either(len(e.Fields) > 0, readableFields(e.Fields), e.About)
}

// fieldTitles has the fields whose names mean nothing outside the log.
var fieldTitles = map[string]string{
	"err": "", "holder": "", "key": "setting: ", "claims": "claimed user: ", "moreUnread": "more unread: ",
	"wasDeleted": "Had been deleted: ", "unchanged": "Unchanged: ", "notFound": "Not found: ",
}

// readableFields returns a text such as "topic: a · setting: maxConn".
func readableFields(fields []admin.EventField) string {
	var parts []string
	for _, f := range fields {
		if title, isRenamed := fieldTitles[f.Name]; f.Value != "" {
			parts = append(parts, either(isRenamed, title, f.Name+": ")+f.Value)
		}
	}
	return strings.Join(parts, " · ")
}
