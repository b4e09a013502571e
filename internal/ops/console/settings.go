package console

import (
	"net/http"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// settingsPage separates the settings that were set explicitly from the defaults.
type settingsPage struct {
	Search       string
	Set, Default []setting
	Comparison   *admin.Comparison
	Coverage     *admin.NodeCoverage
}

type setting struct {
	admin.Setting
	Description string
}

func (c *Console) settings(r *http.Request) (page, error) {
	p := &settingsPage{
		Search:     strings.TrimSpace(r.URL.Query().Get("search")),
		Comparison: c.Admin.Cluster().Comparison(), Coverage: c.Admin.Cluster().LocalCoverage(),
	}
	words := splitWords(p.Search)
	var byName, byDescription []setting
	for _, s := range c.Admin.Settings() {
		switch one := (setting{s, c.DescribeKey(s.Key)}); {
		case words.areIn(strings.ToLower(s.Key)):
			byName = append(byName, one)
		case words.areIn(strings.ToLower(s.Key + " " + s.Value + " " + one.Description)):
			byDescription = append(byDescription, one)
		}
	}

	for _, s := range append(byName, byDescription...) {
		if strings.HasPrefix(s.Source, "default") && !s.RestartRequired {
			p.Default = append(p.Default, s)
		} else {
			p.Set = append(p.Set, s)
		}
	}
	return p, nil
}

func (p *settingsPage) render(bool) content {
	configured := settingsTable(p.Set)
	if len(p.Set) == 0 {
		configured = empty(either(p.Search == "", "All settings have their default values.", "No configured setting matches."))
	}

	defaults := el("details", el("summary", "Show ", termtext.Plural(len(p.Default), "setting")), settingsTable(p.Default))
	switch {
	case len(p.Default) == 0:
		defaults = empty("No other setting matches.")
	case p.Search != "":
		defaults = settingsTable(p.Default)
	}

	return content{title: "Settings", menu: "/settings", body: group(
		el("h1", "Settings"),
		searchForm("/settings", "Key, value or description", p.Search, "certificate"),
		when(p.Search == "", differencesSection(p.Comparison)),
		el("section", el("h2", "Configured"), coverageNotice(p.Coverage), configured),
		el("section", el("h2", "Defaults"), defaults),
		remedy("p.foot", "To change a setting, see docs/reference/configuration.md."),
	)}
}

func settingsTable(settings []setting) node {
	return table("table.list.stacked.settings", headings("Key", "Value", "Description"), each(settings, func(s *setting) node {
		return el("tr", el("td", el("b", s.Key)),
			el("td", either(s.Value != "", el("span.name", s.Value), faint("not set")), when(s.Source != "default", small("", s.Source)),
				when(s.RestartRequired, el("small.warn", "changes at the next restart"))),
			el("td.description", advice(s.Description)))
	}))
}
