package console

import (
	"math"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// card returns one part of a device's page, with the actions that belong to it.
func card(title string, body, actions node) node {
	return el("section.card", el("h2", title), body, el("div.actions", actions))
}

func (p *devicePage) userCard(isOperator bool) node {
	a := &p.Account
	if a.Name == "" {
		return card("User", empty(either(p.Client != nil, "This client is anonymous.", "Its user is not known.")), nil)
	}

	var password, actions node
	set := href("/users/set", "username", a.Name)
	switch u := a.Stored; {
	case u != nil:
		password = group(property("Password set", timestamp(u.Changed)),
			when(u.OldPasswordUntil != nil, property("Old password", "valid until ", timestampOr(u.OldPasswordUntil, ""))),
			when(u.ClientID != "", property("Only client ID", el("span.name", u.ClientID))),
			when(u.ShadowedBy != "", property("Shadowed by", u.ShadowedBy)))
		actions = group(el("a.button", set, "New password…"),
			when(u.OldPasswordUntil != nil, el("a.button", href("/users/end-old", "username", a.Name), "End the old one…")),
			el("a.button", href("/users/delete", "username", a.Name), "Delete user…"))
	case a.Elsewhere != "":
		password = property("Password", "in ", a.Elsewhere)
	case !a.Deleted.IsZero():
		password, actions = property("Deleted", timestamp(a.Deleted)), when(a.MaySet, el("a.button", set, "Add again…"))
	default:
		password = property("Password", "not stored by the broker")
	}
	return card("User", el("dl.properties", property("Name", either(p.ByUser, el("span.name", a.Name), userLink(a.Name))), password),
		group(when(isOperator, actions), el("a.button", href("/connect", "user", a.Name), "Client settings")))
}

func (p *devicePage) connectionCard(isOperator bool) node {
	id := when(p.ByUser && p.ID != "", property("Client ID", clientLink(p.ID)))
	if !p.isConnected() {
		return card("Connection", p.lastConnection(id), nil)
	}

	var facts node
	if c := p.connection(); c != nil {
		facts = group(
			property("Connected", timestamp(c.Since), ", ", age(c.Since)),
			when(hasPort(c.Address), property("Address", c.Address)),
			property("Protocol", c.Protocol, ", ", c.Listener),
			property("Keep-alive", either(c.KeepAlive != 0, seconds(float64(c.KeepAlive)), "none")),
			property("Messages", count(c.Received), " in, ", count(c.Sent), " out"),
			when(c.WillTopic != "", property("Will topic", topicLink(c.WillTopic))),
			when(c.OldCredentials, property("Password", el("span.warn", "old; the client is disconnected when it ends"))))
	}
	at := when(p.Client.NodeID != "", property("Node", el("a", href(nodesPath), p.Client.Node().Label())))
	return card("Connection", el("dl.properties", id, at, facts),
		when(isOperator, el("a.button", href("/client/disconnect", "id", p.ID), "Disconnect…")))
}

func (p *devicePage) lastConnection(id node) node {
	e := p.lastAttempt()
	if e == nil {
		return empty("Not connected, and not seen recently.")
	}
	return el("dl.properties", id,
		property(either(e.IsDisconnect(), "Disconnected", "Refused"), timestamp(e.Latest()), ", ", age(e.Latest())),
		when(hasPort(e.Address), property("Address", e.Address)), when(eventReason(e) != "", property("Reason", eventReason(e))))
}

func (p *devicePage) sessionCard(isOperator bool) node {
	switch {
	case p.Client == nil && p.ByUser:
		return card("Session", empty("No session was found under a recent client ID."),
			el("a.button", href("/clients", "user", p.Account.Name), "Search all sessions"))
	case p.Client == nil:
		return card("Session", empty("This client is not connected and has no session."), nil)
	}

	var delivery node
	if c := p.connection(); c != nil && !p.isConsumer() { // the page of bridges has their figures
		delivery = group(property("Unacknowledged", count(c.Unacknowledged), " of ", count(c.Window)),
			property("Lag", either(c.Behind, el("b.warn", count(c.Lag)), group("none"))))
	}
	s := p.Client.Session
	if s == nil {
		return card("Session", el("dl.properties", property("Lifetime", "ends with the connection"), delivery), nil)
	}
	return card("Session", el("dl.properties", property("Created", timestamp(s.Created)), property("Lifetime", sessionLifetime(s)),
		delivery),
		when(isOperator, rewindLink("session", p.ID), el("a.button", href("/client/delete", "id", p.ID), "Delete session…")))
}

func sessionLifetime(s *admin.Session) string {
	text := either(s.Expiry == math.MaxUint32, "never expires", "kept "+seconds(float64(s.Expiry))+" after disconnecting")
	if s.Expires != nil {
		text += ", until " + moment(*s.Expires)
	}
	return text
}
