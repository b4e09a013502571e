package console

import (
	"path/filepath"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func permissionsSection(p *admin.Permissions) node {
	return el("section#permissions", el("h2", "Permissions", when(!p.Connected, el("span.scope", " at its next connection"))),
		when(len(p.AnyOf) == 0, el("p.card.empty", "They depend on its credentials, so they are known only while it is connected.")),
		when(len(p.AnyOf) > 1, el("p.faint", "They depend on the listener, and are one of these:")),
		each(p.AnyOf, func(s *admin.RuleSet) node { return ruleTable(s, p.Authorizer) }),
		when(p.Authorizer, remedy("p.note", "The authorization server is asked too; see docs/guides/hooks.md.")))
}

func ruleTable(s *admin.RuleSet, hasAuthorizer bool) node {
	switch {
	case !s.Restricted && hasAuthorizer:
		return el("p.card.empty", "No rule restricts it.")
	case !s.Restricted:
		return remedy("p.card.empty", "It may publish and subscribe to any topic. To restrict it, see docs/guides/permissions.md.")
	}

	last := el("tr", el("td.faint", "Any other topic"), el("td", el("span.denied", "denied")), el("td"))
	if s.Omitted > 0 {
		last = el("tr", el("td.faint", attr("colspan", "3"), termtext.Plural(s.Omitted, "further rule")))
	} else if n := len(s.Rules); n > 0 && s.Rules[n-1].Filter == "" {
		last = nil // that rule matches every topic
	}
	return table("table.list.compact.rules", headings("Topic, in order of precedence", "Access", "Rule"),
		group(each(s.Rules, ruleRow), last))
}

func ruleTopic(r *admin.Rule) node {
	if r.Filter == "" {
		return group("Every topic")
	}
	return either(r.Allow, topicLink(r.Filter), el("span.name", r.Filter))
}

func ruleRow(r *admin.Rule) node {
	var actions string
	switch {
	case r.Publish && r.Read:
		actions = either(r.Allow, "publish and subscribe", "denied")
	case r.Publish:
		actions = either(r.Allow, "publish", "may not publish")
	default:
		actions = either(r.Allow, "subscribe", "may not subscribe")
	}

	source := either(filepath.IsAbs(r.Source), filepath.Base(r.Source), r.Source)
	return el("tr",
		el("td", ruleTopic(r), when(r.Exact, " ", tag("only this filter"))),
		el("td", el(either(r.Allow, "span", "span.denied"), actions)),
		el("td.faint", attr("title", r.Source), source))
}
