package console

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

// section is a group of pages that answer one question of an operator. Its link leads to the first.
type section struct {
	title string
	pages []menuEntry
}

type menuEntry struct{ title, path string }

// sectionsFor returns the pages that a role may open.
func sectionsFor(role operator.Role, clustered bool) []section {
	switch {
	case role.May(operator.View):
		return allSections(clustered)
	case role.May(operator.ViewUsers):
		return []section{{"Users", []menuEntry{{"Users", usersPath}}}}
	}
	return nil
}

func allSections(clustered bool) []section {
	broker := []menuEntry{{"Storage", "/storage"}, {"Settings", "/settings"}, {"Manual", manualIndex}}
	if clustered {
		broker = slices.Insert(broker, 0, menuEntry{"Nodes", nodesPath})
	}
	return []section{
		{"Overview", []menuEntry{{"Overview", "/"}}},
		{"Devices", []menuEntry{{"Clients", "/clients"}, {"Users", usersPath}, {"Bans", "/bans"}, {"Connect", "/connect"}}},
		{"Messages", []menuEntry{{"Topics", "/topics"}, {"Groups", "/groups"}, {"Bridges", "/bridges"}, {"Delayed", "/delayed"}}},
		{"Diagnose", []menuEntry{{"Activity", "/activity"}, {"Explain", "/why"}, {"Trace", "/follow"}, {"Test client", "/try"}}},
		{"Broker", broker},
	}
}

func (s *section) has(path string) bool {
	return slices.ContainsFunc(s.pages, func(e menuEntry) bool { return e.path == path })
}

func sectionLinks(all []section, path string) node {
	return when(len(all) > 0, el("nav.sections", attr("aria-label", "Sections"), each(all, func(s *section) node {
		return el("a", href(s.pages[0].path), current(s.has(path)), s.title)
	})))
}

// pageTabs returns the links within the section that has the page with the given path.
func pageTabs(all []section, path string) node {
	return each(all, func(s *section) node {
		return when(s.has(path) && len(s.pages) > 1, el("nav.tabs", attr("aria-label", s.title), each(s.pages, func(e *menuEntry) node {
			return el("a", href(e.path), when(e.path == path, attr("aria-current", "page")), e.title)
		})))
	})
}
