package console

import (
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (p *bansPage) render(isOperator bool) content {
	list := el("p.card.empty", either(p.After != "", "No more bans.", "No client, user or address is banned."))
	if len(p.Bans) > 0 {
		list = table("table.list", group(headings("Kind", "Value", "Reason", "Since", "Expires"), when(isOperator, unlabeled("Action"))),
			each(p.Bans, func(b *admin.Ban) node { return banRow(b, isOperator) }))
	}
	return content{title: "Bans", menu: "/bans", body: group(
		el("h1", "Bans"),
		each(p.Notes, func(note *string) node { return el("p.banner.look", *note) }),
		when(isOperator, el("form.bar", local("action", "/bans/add"),
			dropDown("Kind", "kind", "", []option{{"client", "Client ID"}, {"user", "User"}, {"address", "Address or network"}}),
			textField("Value", "value", "", "pump-7", attr("class", "name"), attr("required")),
			el("button.quiet", "Ban…"))),
		el("div#live-bans", live(), list, pageLinks(p.After, "/bans", p.Next, address("/bans", "after", p.Next), "Next page")),
	)}
}

func banRow(b *admin.Ban, isOperator bool) node {
	whole := attr("class", "whole")
	return el("tr",
		cell("Kind", whole, banKind(b.Kind), when(b.Purge, " ", tag("purged"))),
		cell("Value", banSubject(b)),
		cell("Reason", when(b.Reason+b.By != "",
			el("span", b.Reason, when(b.By != "", el("small", banAuthor(b)))))),
		cell("Since", timestamp(b.Since)),
		cell("Expires", whole, timestampOr(b.Expires, "never")),
		when(isOperator, el("td.n", el("a", href(liftPath(b)), "Lift…"))))
}

func banAuthor(b *admin.Ban) string { return either(b.IsAutomatic(), b.By, byOperator(b.By)) }

// banNote says who added a ban and why, for an operator who might lift it. b may be nil.
func banNote(b *admin.Ban) node {
	if b == nil {
		return nil
	}
	return el("p", "Banned ", recently(b.Since), " ", either(b.IsAutomatic(), "by the broker", byOperator(b.By)),
		either(b.Reason != "", group(", with the note ", el("q", b.Reason)), group(", without a note")), ".")
}

func banSubject(b *admin.Ban) node {
	switch b.Kind {
	case "client":
		return clientLink(b.Value)
	case "user":
		return userLink(b.Value)
	}
	return el("span.name", b.Value)
}

func banKind(kind string) string { return either(kind == "client", "Client ID", capital(kind)) }

func liftPath(b *admin.Ban) string { return address("/bans/lift", "kind", b.Kind, "value", b.Value) }

var banDurations = []option{{"300", "5 minutes"}, {"3600", "1 hour"}, {"86400", "1 day"}, {"604800", "1 week"}, {"0", "until lifted"}}

func (p *banPage) render(isOperator bool) content {
	return content{title: "Add a ban", menu: "/bans", body: el("form.health.look.question", postTo("/bans/add"),
		el("h1", "Add this ban?"),
		el("p", "Matching clients are disconnected on all nodes, and refused until the ban ends. Persistent sessions are kept."),
		el("div.choices", attr("role", "radiogroup"), attr("aria-label", "What to ban"), each(p.Choices, func(c *banChoice) node {
			return el("label",
				el("input", attr("type", "radio"), attr("name", "key"), attr("value", c.Key()), when(c == &p.Choices[0], attr("checked"))),
				el("span", banKind(c.Kind), " ", el("span.name", c.Value), " ",
					el("small", when(c.isMinimum(), "at least "), termtext.Plural(c.Connected, "client"), " connected")))
		})),
		coverageNotice(p.Coverage),
		el("div.bar", dropDown("Duration", "seconds", "3600", banDurations),
			el("label", "Reason, for other operators ",
				el("input", attr("name", "reason"), attr("maxlength", "256"), attr("autocomplete", "off")))),
		when(p.Choices[0].Kind != "address", el("div.choices", el("label", el("input", attr("type", "checkbox"), attr("name", "purge")),
			el("span", "Purge ", el("small", "Delete the wills, delayed messages and retained messages of the client or user."))))),
		el("div.confirm", confirmButtons(isOperator, p.Back, "Ban", operatorsOnly)),
	)}
}
