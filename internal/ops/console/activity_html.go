package console

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"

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
var closedBy = map[string]string{"client": "by the client", "server": "by the broker", "network": "without DISCONNECT"}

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

// isNormalDisconnect reports whether the client has left with the reason code 0.
func isNormalDisconnect(e *admin.Event) bool { return e.By == "client" && e.Code == "0x00 Success" }

func eventReason(e *admin.Event) string {
	return either(isNormalDisconnect(e), cmp.Or(e.Reason, "Normal disconnect"), e.Reason)
}

func detailsOfEvent(e *admin.Event) node {
	// a client's text stays as it is
	reason := either(e.By == "client", eventReason(e), capital(eventReason(e)))
	return group(reason, when(e.Code != "" && !isNormalDisconnect(e), " ", tag(e.Code)), small("", readableFields(e.About)),
		when(e.Hint != "", el("small", advice(capital(fillIn(e.Hint, e.User))))))
}

func subjectOfAction(e *admin.Event) node {
	switch e.What {
	case "disconnect", "delete session", "ban client", "ban and purge client", "lift ban of client":
		return clientLink(e.About)
	case "set user", "add user", "delete user", "end old passwords", "ban user", "ban and purge user", "lift ban of user":
		if !strings.Contains(e.About, " users: ") { // see admin.SummarizeUsers
			return userLink(e.About)
		}
	}
	return el("span.clamped", attr("title", showText(e.About)), e.About)
}

func resultOfAction(e *admin.Event) node {
	return group(when(e.Reason != admin.ActionDone, el("span.denied", "Failed: ", e.Reason)),
		when(e.User != api.SocketUser, small("from ", e.Address)))
}

// fieldName matches the name of a log field in Event.About.
var fieldName = regexp.MustCompile(
	`(^| )(ban|claims|err|filter|holder|key|limit|messages|method|moreUnread|note|other|owner|rule|size|topic|waited)=`)

// fieldTitles has the fields whose names mean nothing outside the log.
var fieldTitles = map[string]string{
	"err": "", "note": "", "holder": "", "key": "setting: ", "claims": "claimed user: ", "moreUnread": "more unread: ",
}

// readableFields turns a text such as "topic=a err=b" into "topic: a · b".
func readableFields(about string) string {
	text := fieldName.ReplaceAllStringFunc(about, func(field string) string {
		name := strings.Trim(field, " =")
		title, isRenamed := fieldTitles[name]
		return " · " + either(isRenamed, title, name+": ")
	})
	return strings.TrimSuffix(strings.TrimPrefix(text, " · "), " · ")
}
