package console

import (
	"cmp"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (p *activityPage) render(bool) content {
	kinds := []option{{"", "all"}}
	for _, kind := range []string{"disconnected", "refused", "client refused", "publish refused", "subscription refused", "not sent"} {
		kinds = append(kinds, option{kind, kind})
	}
	repeats := either(p.Unfolded, "each", "")
	older := p.Nodes.address("/activity", "client", p.Client, "what", p.What, "repeats", repeats,
		either(p.Older != "", "older", "before"), cmp.Or(p.Older, strconv.FormatInt(p.Next, 10)))
	none := either(p.Coverage != nil, "Each node keeps its most recent events in memory, and loses them when it stops.",
		"This node keeps its most recent events in memory, so older events and events on other nodes are not shown.")
	return content{title: "Activity", menu: "/activity", body: group(
		el("div.head.title", el("h1", "Activity"), pauseButton()),
		el("form.bar", attr("action", "/activity"),
			textField("Client ID", "client", p.Client, ""), dropDown("Event", "what", p.What, kinds),
			dropDown("Repeats", "repeats", repeats, []option{{"", "folded"}, {"each", "listed separately"}}),
			p.Nodes.field(), el("button", "Show")),
		el("div#live-activity", live(),
			coverageNotice(p.Coverage), eventTable(p.Events, "No matching events. "+none),
			el("p.pages", when(p.Next != 0 || p.Older != "", el("a", attr("rel", "next"), href(older), "Older")))),
	)}
}

// eventTable lists events, or shows the given text if there are none.
func eventTable(events []admin.Event, none string) node {
	if len(events) == 0 {
		return empty(none)
	}
	return table("table.list.events", headings("Time", "Event", "Client", "Reason"), each(events, eventRow))
}

func eventRow(e *admin.Event) node {
	at := timestamp(e.Time)
	if e.First != nil && e.Last != nil {
		at = group(timestamp(*e.Last), el("small", "first at ", timestamp(*e.First)))
	}
	reason := group(e.Reason, when(e.Code != "", " ", el("small", e.Code)))
	if e.By == "client" && e.Code == "0x00 Success" {
		reason = group(cmp.Or(e.Reason, "normal disconnect"))
	}
	return el("tr",
		el("td", at, when(e.NodeID != "", el("small", "on ", nodeTag(e.NodeID, e.NodeName)))),
		el("td", e.What, when(e.Count > 1, " ", el("b.times", "×", count(e.Count))),
			when(e.By != "", " ", el("small", either(e.By == "network", "without DISCONNECT", "by "+e.By)))),
		el("td", when(e.Client != "", clientLink(e.Client)), small("user ", e.User), small("", e.Address)),
		el("td", reason, small(either(e.Last != nil, "latest: ", ""), e.About),
			when(e.Hint != "", el("small.hint", withManualLinks(e.Hint)))))
}
