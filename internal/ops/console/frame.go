package console

import (
	g "maragu.dev/gomponents"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

// page is the data that a view has collected.
type page interface {
	// render returns what the user sees. Only operators are offered actions.
	render(isOperator bool) content
}

// content is the part of a document that differs between pages.
type content struct {
	title  string
	menu   string // the path of the menu entry that is marked as current, if any
	charts bool   // the body may contain charts, now or after a refresh
	body   node
}

// frame is the layout that surrounds every page.
type frame struct {
	Node  string
	Who   operator.Caller
	Login bool // the console requires a login
	Note  string

	Clustered bool
}

// notes are the confirmations shown after an action, keyed by the note query parameter.
var notes = map[string]string{
	"disconnected":  "The client was disconnected.",
	"deleted":       "The session was deleted.",
	"rewound":       "The rewind succeeded.",
	"published":     "The message was published.",
	"unretained":    "The message was published but not retained, because there are too many retained messages.",
	"cleared":       "The retained messages were cleared.",
	"banned":        "The ban was added.",
	"lifted":        "The ban was lifted.",
	"canceled":      "The cancellation succeeded.",
	"canceled-late": "The cancellation succeeded, but a message that was already due may have been published anyway.",

	"user-created":   "The user was added.",
	"user-replaced":  "The password was replaced.",
	"user-unchanged": "The user already has this password, so nothing was changed.",
	"user-exists":    "The user already exists, so nothing was changed.",
	"user-old-ended": "The old passwords have ended.",
	"user-deleted":   "The user was deleted.",
}

type menuEntry struct{ title, path string }

var menu = []menuEntry{
	{"Overview", "/"},
	{"Clients", "/clients"},
	{"Groups", "/groups"},
	{"Topics", "/topics"},
	{"Activity", "/activity"},
	{"Users", usersPath},
	{"Bans", "/bans"},
	{"Delayed", "/delayed"},
	{"Bridges", "/bridges"},
	{"Explain", "/why"},
	{"Trace", "/follow"},
	{"Test client", "/try"},
	{"Nodes", nodesPath},
	{"Storage", "/storage"},
	{"Settings", "/settings"},
	{"Manual", manualIndex},
}

func (f *frame) render(p page) node {
	c := p.render(f.Who.Role.May(operator.Manage))
	head := group(
		stylesheet("topics.css"), stylesheet("clients.css"), when(c.menu == manualIndex, stylesheet("manual.css")),
		script("console.js"),
		when(c.charts, stylesheet("uplot/dist/uPlot.min.css"), script("uplot/dist/uPlot.iife.min.js"), script("chart.js")),
	)
	return document(c.title+" · "+f.Node+" · rocketmqtt", head,
		el("a.skip", href("#content"), "Skip to content"),
		el("header",
			el("a.brand", href("/"), attr("aria-label", "rocketmqtt, overview"),
				el("img", attr("src", "/static/icon.svg"), attr("alt", ""), attr("width", "24"), attr("height", "24")), el("b", f.Node)),
			when(f.Who.Role != operator.NoRole, f.navigation(c.menu))),
		el("p#stale.banner.ill", attr("role", "status"), attr("hidden"),
			"This node is not responding. The data on this page is out of date."),
		el("main#content", when(f.Note != "", el("p.banner.well", attr("role", "status"), f.Note)), c.body),
	)
}

func (f *frame) navigation(current string) node {
	const prompt = "Client ID or topic"
	mayView := f.Who.Role.May(operator.View)
	return group(
		when(mayView, el("form.find", attr("action", "/search"), attr("role", "search"),
			el("input#find", attr("type", "search"), attr("name", "search"), attr("placeholder", prompt), attr("aria-label", prompt),
				attr("aria-keyshortcuts", "/"), verbatim()),
			el("kbd", attr("aria-hidden", "true"), "/"))),
		when(f.Login, el("form.who", postTo("/logout"), el("span", f.Who.Name), " ", el("button.quiet", "Log out"))),
		el("nav", attr("aria-label", "Pages"), each(menu, func(e *menuEntry) node {
			if e.path == nodesPath && !f.Clustered {
				return nil
			}
			return when(mayView || (e.path == usersPath && f.Who.Role.May(operator.ViewUsers)),
				el("a", href(e.path), when(e.path == current, attr("aria-current", "page")), e.title))
		})),
	)
}

// waitingDocument stands in for every page while the node starts or stops.
func waitingDocument(reason string) node {
	return document("rocketmqtt is starting", el("meta", attr("http-equiv", "refresh"), attr("content", "2")),
		el("main", el("section.health.look",
			el("h1", "This node is starting or stopping"), el("p", capital(reason)),
			el("p.faint", "This page reloads every two seconds."))))
}

func document(title string, head node, body ...any) node {
	return group(g.Raw("<!doctype html>"), el("html", attr("lang", "en"),
		el("head",
			el("meta", attr("charset", "utf-8")),
			el("meta", attr("name", "viewport"), attr("content", "width=device-width, initial-scale=1")),
			el("meta", attr("name", "color-scheme"), attr("content", "light dark")),
			el("title", title),
			el("link", attr("rel", "icon"), href("/static/icon.svg"), attr("type", "image/svg+xml")),
			stylesheet("console.css"), head),
		el("body", body...)))
}

func stylesheet(file string) node {
	return el("link", attr("rel", "stylesheet"), href("/static/"+file))
}

func script(file string) node { return el("script", attr("src", "/static/"+file), attr("defer")) }
