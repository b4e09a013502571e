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
	"draining":      "The drain has started.",
	"nosurplus":     "The node has no surplus of devices, so nothing is moved.",
	"undrained":     "The node is no longer being drained.",
	"rewound":       "The rewind succeeded.",
	"published":     "The message was published.",
	"unretained":    "The message was published but not retained, because there is no room. The topic has no retained message now.",
	"cleared":       "The retained messages were cleared.",
	"banned":        "The ban was added.",
	"lifted":        "The ban was lifted.",
	"discarded":     "The messages were discarded.",
	"canceled":      "The cancellation succeeded.",
	"canceled-late": "The cancellation succeeded, but a message that was already due may have been published anyway.",

	"user-created":   "The user was added.",
	"user-replaced":  "The password was replaced.",
	"user-unchanged": "The user already has this password, so nothing was changed.",
	"user-exists":    "The user already exists, so nothing was changed.",
	"user-old-ended": "The old passwords have ended.",
	"user-deleted":   "The user was deleted.",
}

func (f *frame) render(p page) node {
	c := p.render(f.Who.Role.May(operator.Manage))
	head := group(
		stylesheet("frame.css"), stylesheet("topics.css"), stylesheet("clients.css"), when(c.menu == manualIndex, stylesheet("manual.css")),
		script("console.js"),
		when(c.charts, stylesheet("uplot/dist/uPlot.min.css"), stylesheet("chart.css"),
			script("uplot/dist/uPlot.iife.min.js"), script("chart.js")),
	)
	sections := sectionsFor(f.Who.Role, f.Clustered)
	return document(c.title+" · "+f.Node+" · rocketmqtt", head,
		el("a.skip", href("#content"), "Skip to content"),
		el("header", el("div.top", f.brand(), sectionLinks(sections, c.menu), f.searchBox(), f.logoutButton()), pageTabs(sections, c.menu)),
		el("p#stale.banner.ill", attr("role", "status"), attr("hidden"),
			"This node is not responding. The data on this page is out of date."),
		el("main#content", when(f.Note != "", el("p.banner.well", attr("role", "status"), f.Note)), c.body),
	)
}

func (f *frame) brand() node {
	return el("a.brand", href("/"), attr("title", "Start page"),
		el("img", local("src", "/static/icon.svg"), attr("alt", "rocketmqtt"), attr("width", "26"), attr("height", "26")), el("b", f.Node))
}

func (f *frame) searchBox() node {
	const prompt = "Device or topic"
	return when(f.Who.Role.May(operator.View),
		el("form.find", local("action", "/search"), attr("role", "search"), attr("aria-label", prompt),
			el("input#find", attr("type", "search"), attr("name", "search"), attr("placeholder", prompt), attr("aria-label", prompt),
				attr("aria-keyshortcuts", "/"), verbatim()),
			el("kbd", attr("aria-hidden", "true"), "/")))
}

func (f *frame) logoutButton() node {
	return when(f.Login && f.Who.Role != operator.NoRole,
		el("form.account", postTo("/logout"), el("span", f.Who.Name), " ", el("button.quiet", "Log out")))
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

func script(file string) node { return el("script", local("src", "/static/"+file), attr("defer")) }
