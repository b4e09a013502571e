package console

import (
	"maps"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// render shows the messages that match a filter with wildcards.
func (p *messagesPage) render(isOperator bool) content {
	messages := empty(either(p.Live, "No recent messages. New messages appear here as they arrive.", "No older messages found."))
	if len(p.Messages) > 0 {
		messages = messageTable(p.Messages)
	}
	return content{title: p.Filter, menu: "/topics", body: group(
		p.heading(),
		el("form.bar", local("action", "/topics"),
			textField("Topic or filter", "filter", p.Filter, "", attr("required")), el("button", "Watch"),
			el("span.faint.links", "+ matches one level, # matches all remaining levels.")),
		when(isOperator, publishForm(p.Filter, "")),
		el("div#live-count.head", p.live(), el("h2", either(p.Live, "Messages", "Messages in the log")),
			when(p.Live, faint(count(p.Count), " new while watching"))),
		el("div#live-messages.scroll", p.live(), scrollable("Messages"), messages),
		p.historyLinks(true),
		el("div#retained.head", p.retainedHeading(isOperator, "Clear retained messages…")),
		p.retainedList(),
	)}
}

// live marks an element for refreshing, unless the page shows a fixed part of the log.
func (p *messagesPage) live() node { return when(p.Live, live()) }

func (p *messagesPage) heading() node {
	return group(breadcrumbs(p.Filter), el("div.head.title", el("h1.name", showSpaces(p.Filter)), when(p.Live, pauseButton())))
}

func (p *messagesPage) historyLinks(mayHaveQoS0 bool) node {
	return el("div#live-links", p.live(),
		when(p.Skipped != 0, el("p.warn", "Messages arrive faster than this page can list them, so it has skipped ", count(p.Skipped), ". ",
			el("a", href("/topics", "filter", p.Filter, "before", newestInLog), "Read the log instead"))),
		when(p.Incomplete, el("p.warn", "Part of the log could not be searched in time, so messages may be missing here. "+
			"The link to older messages continues the search.")),
		el("p.pages", when(!p.Live, el("a", href(p.Link("before", "")), "Back to the live view")),
			when(p.Older != "", el("a", href(p.olderLink()), "Older messages"))),
		when(mayHaveQoS0 && !p.Coverage.Clustered,
			el("p.note", "QoS 0 messages appear only while this page is open, unless queueQos0 lists their topic.")))
}

func (p *messagesPage) olderLink() string {
	q := maps.Clone(p.query)
	q.Del("message")
	return withParameter(q, "before", p.Older)
}

func (p *messagesPage) retainedHeading(isOperator bool, action string) node {
	return group(el("h2", "Retained"),
		when(isOperator && len(p.Retained.Messages) > 0, el("a.aside", href("/retained/clear", "filter", p.Filter), action)))
}

func (p *messagesPage) retainedList() node {
	switch r := &p.Retained; {
	case p.RetainedError != "":
		return empty("The retained messages cannot be read: ", p.RetainedError)
	case len(r.Messages) > 0:
		return group(el("div#retained-list.scroll", scrollable("Retained messages"), messageTable(r.Messages)),
			when(r.Next != "", el("p.pages", el("a", href(p.Link("after", r.Next)+"#retained"), "More retained messages"))))
	case p.IsSystem():
		return empty("The node keeps its $SYS values in memory. ", el("a", href("/topics", "branch", systemBranch), "See them in the tree"))
	}
	return empty("No retained messages.")
}

func (p *clearPage) render(isOperator bool) content {
	filter := el("span.name", p.Filter)
	body := group(el("h1", "Nothing to clear"), empty("No retained messages match ", filter, "."))
	if p.Count != 0 {
		body = el("section.health.look.question",
			el("h1", "Clear ", termtext.Plural(p.Count, "retained message"), "?"),
			el("p", "This deletes every retained message that matches ", filter, ", and cannot be undone. "+
				"New subscribers will not receive them. Current subscribers receive an empty message for each one."),
			el("ul.examples", each(p.Examples, func(m *admin.Seen) node { return el("li", topicLink(m.Topic)) }),
				when(p.Count > len(p.Examples), el("li.faint", "and more"))),
			el("form.confirm", postTo("/retained/clear"), hiddenField("filter", p.Filter), hiddenField("expect", strconv.Itoa(p.Count)),
				confirmButtons(isOperator, address("/topics", "filter", p.Filter), "Clear "+termtext.Plural(p.Count, "message"),
					"Only operators can clear messages.")))
	}
	return content{title: "Clear retained messages", menu: "/topics", body: group(breadcrumbs(p.Filter), body)}
}

// publishForm proposes the given topic. After publishing, the browser returns to the page of the
// filter if there is one, and otherwise opens the page of the topic.
func publishForm(filter, topic string) node {
	return el("details.publish", el("summary", "Publish a message"), el("form", postTo("/publish"),
		hiddenField("filter", filter), textField("Topic", "topic", topic, "", attr("required")),
		el("label.wide", "Payload ", el("textarea", attr("name", "payload"), attr("rows", "3"), attr("spellcheck", "false"))),
		qosField(), retainField(), el("button", "Publish")))
}

func messageTable(messages []admin.Seen) node {
	columns := group(el("th.when", "Time"), el("th.what", "Topic"), headings("Payload"), el("th.from", "Publisher"), el("th.n.tiny", "QoS"),
		numberHeadings("Size"))
	return table("table.rows", columns, each(messages, func(m *admin.Seen) node {
		link := either(m.ID != "", href("/topics", "filter", m.Topic, "message", m.ID), href("/topics", "filter", m.Topic))
		return el("tr", el("td.when", messageTime(m)), el("td.what", el("a.name", link, showSpaces(m.Topic))),
			el("td.value", payloadPreview(m, m.Retained)), el("td.from", attr("data-before", "from "), publisher(m)),
			qosCell(m.QoS), el("td.n", size(m.Size)))
	}))
}

// publisher returns the client and the user that published a message, or nil if they are unknown.
func publisher(m *admin.Seen) node {
	return when(m.Client != "",
		group(clientLink(m.Client), when(m.User != "" && m.User != m.Client && !admin.IsConsumer(m.Client, m.User), faint(" as ", m.User))))
}

func qosCell(qos byte) node { return el("td.n", attr("data-before", "QoS "), qos) }

func messageTime(m *admin.Seen) node {
	if m.Time == nil {
		return faint("unknown")
	}
	return el("time", datetime(*m.Time), instant(*m.Time))
}

// payloadPreview returns the beginning of a payload as a single line.
func payloadPreview(m *admin.Seen, retained bool) node {
	mark := group(when(retained, tag("retained"), " "), when(m.Will, tag("will"), " "))
	switch {
	case m.Size == 0:
		return group(mark, faint("empty"))
	case m.Payload == nil:
		return group(mark, faint(size(m.Size), ", visible to operators only"))
	}
	return group(mark, when(m.Encoding == "hex", tag("hex"), " "), el("code", oneLine(m)))
}

func tag(text string) node { return el("span.tag", text) }
