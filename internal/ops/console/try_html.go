package console

// testClientPage holds the forms and tables that static/try.js brings to life.
type testClientPage struct{}

func (testClientPage) render(isOperator bool) content {
	return content{title: "Test client", menu: "/try", body: group(
		el("h1", "Test client"),
		el("p.faint.intro", "An MQTT 5 client that runs in your browser. It authenticates, subscribes and publishes like a device, "+
			"with the same permissions. It disconnects when you leave this page."),
		el("noscript", el("p.banner.look", "This page requires JavaScript.")),
		either(isOperator, testClient(), empty("Only operators can use the test client.")),
	)}
}

func testClient() node {
	form := func(selector string, fields ...any) node {
		return el(selector, el("fieldset", attr("disabled"), group(fields...)))
	}
	return group(
		form("form#try-connect.bar", textField("Client ID", "id", "", ""), textField("User", "user", "", ""),
			textField("Password", "password", "", "", attr("type", "password")),
			el("button", "Connect"), " ", el("span#try-state.state", attr("role", "status"), "not connected")),
		form("form#try-subscribe.bar", textField("Topic filter", "filter", "#", "", attr("required")), qosField(),
			el("button", "Subscribe"), " ", el("button.quiet", attr("name", "unsubscribe"), "Unsubscribe")),
		form("form#try-publish.bar", textField("Topic", "topic", "", "", attr("required")), textField("Payload", "payload", "", ""),
			qosField(), retainField(), el("button", "Publish")),
		el("section", attr("hidden"), el("h2", "Answers from the broker"), el("div.scroll", scrollable("Answers"),
			table("table.list.stacked.log", headings("Time", "Request", "Result"),
				group(attr("id", "try-results"), attr("aria-live", "polite"))))),
		el("section", attr("hidden"), el("h2", "Received messages"),
			table("table.list.stacked.log", headings("Time", "Topic", "Payload", "QoS"), attr("id", "try-messages"))),
		el("script", attr("type", "module"), local("src", "/static/try.js")))
}
