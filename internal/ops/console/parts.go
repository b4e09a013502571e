package console

import (
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// live marks an element that static/console.js replaces when it refetches the page.
func live() node { return attr("data-live") }

// inPlace marks a link that static/console.js follows by refreshing the live elements.
func inPlace() node { return attr("data-in-place") }

func pauseButton() node {
	return el("button.quiet.pause", attr("type", "button"), attr("data-pause"), attr("hidden"), "Pause")
}

// copyButton returns a button with which static/console.js copies the text of an element.
func copyButton(id, what string) node {
	return el("button.quiet.copy", attr("type", "button"), attr("data-copy", id), attr("aria-label", "Copy "+what), attr("hidden"), "Copy")
}

// current marks the selected one of several links or rows.
func current(is bool) node { return when(is, attr("aria-current", "true")) }

func empty(text ...any) node { return el("p.empty", text...) }

func faint(text ...any) node { return el("span.faint", text...) }

// small returns a remark, or nothing if the text is empty.
func small(prefix, text string) node { return when(text != "", el("small", prefix, text)) }

// sentence returns a paragraph that starts with a capital letter, or nothing if the text is empty.
func sentence(selector, text string) node { return when(text != "", el(selector, capital(text))) }

// sentences continues a paragraph.
func sentences(all []string) node { return each(all, func(s *string) node { return group(" ", *s) }) }

// fact returns an entry of a description list.
func fact(name string, value ...any) node { return el("div", el("dt", name), el("dd", value...)) }

// property is like fact, for a list that has the names beside the values.
func property(name string, value ...any) node { return group(el("dt", name), el("dd", value...)) }

// figure returns an entry of a list of large numbers.
func figure(name string, value any, detail ...any) node {
	return alarmingFigure(false, name, value, detail...)
}

// alarmingFigure is like figure, but stands out if the condition holds.
func alarmingFigure(isAlarming bool, name string, value any, detail ...any) node {
	return el(either(isAlarming, "div.look", "div"), el("dt", name), el("dd", value), el("dd.more", detail...))
}

// table returns a table with one row of headings.
func table(selector string, headings, rows node) node {
	return el(selector, el("thead", el("tr", headings)), el("tbody", rows))
}

// headings returns the headings of text columns.
func headings(titles ...string) node {
	return each(titles, func(title *string) node { return el("th", *title) })
}

// numberHeadings returns the headings of right-aligned columns.
func numberHeadings(titles ...string) node {
	return each(titles, func(title *string) node { return el("th.n", *title) })
}

// cell returns a table cell with the label that replaces the headings on a narrow screen.
func cell(label string, children ...any) node {
	return el("td", attr("data-label", label), group(children...))
}

// numberCell is like cell, for a right-aligned column.
func numberCell(label string, children ...any) node {
	return cell(label, attr("class", "n"), group(children...))
}

// pageLinks returns the links to the first page of a list and to the next one, where they apply.
func pageLinks(after, firstPage, next, nextPage, nextTitle string) node {
	return el("p.pages",
		when(after != "", el("a", href(firstPage), "First page")),
		when(next != "", el("a", attr("rel", "next"), href(nextPage), nextTitle)))
}

// clientLink links to the page of a client. It calls the session of a bridge or webhook by its
// name.
func clientLink(id string) node {
	if store.KindOf(id).IsConsumer() {
		return el("a", href(clientPath(id)), consumerLabel(id))
	}
	return el("a.name", href(clientPath(id)), id)
}

func consumerLabel(session string) string {
	return store.ConsumerLabel(strings.TrimPrefix(session, store.ConsumerPrefix))
}

func userLink(name string) node { return el("a.name", href(userPath(name)), name) }

// action is a link that looks like a button.
type action struct{ title, path string }

func (a *action) render() node { return el("a.button", href(a.path), a.title) }

// scrollable lets the keyboard reach an element that can scroll.
func scrollable(label string) node {
	return group(attr("tabindex", "0"), attr("role", "group"), attr("aria-label", label))
}

// unlabeled returns the heading of a column that needs no visible one.
func unlabeled(title string) node { return el("th", el("span.unseen", title)) }

func topicLink(filter string) node {
	return el("a.name", href("/topics", "filter", unshared(filter)), filter)
}

// serverResponse quotes an error response. Only operators may see it, because it can repeat a
// payload.
func serverResponse(text string, isOperator bool) node {
	return when(isOperator && text != "", el("p.response", "The server's response: ", el("samp.name", text)))
}

// bridgeBadge shows the Condition of a bridge or webhook.
func bridgeBadge(condition string) node {
	switch condition {
	case "connected":
		return el("span.state.online", condition)
	case "standby": // only that node knows whether it works
		return el("span.state", "running on another node")
	case "connecting", "idle":
		return el("span.state", condition)
	}
	return el("span.state.ill", condition)
}

// stateBadge shows the state of a client, or of the bridge or webhook that it stands for.
func stateBadge(state admin.ClientState, bridge string) node {
	if bridge != "" {
		return el("a", href("/bridges"), bridgeBadge(bridge))
	}
	text := string(state)
	switch state {
	case admin.Elsewhere:
		text = "online on another node"
	case admin.Offline:
		text = "offline"
	}
	return el("span", attr("class", "state "+string(state)), text)
}

func timestamp(t time.Time) node { return el("time", datetime(t), moment(t)) }

// timestampOr returns the time, or the given text if there is none.
func timestampOr(t *time.Time, otherwise string) node {
	if t == nil {
		return group(otherwise)
	}
	return timestamp(*t)
}

// recently returns the age of an event, with its time as a tooltip.
func recently(t time.Time) node { return el("time", datetime(t), attr("title", moment(t)), age(t)) }

func datetime(t time.Time) node { return attr("datetime", t.Format(time.RFC3339)) }
