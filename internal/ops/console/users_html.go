package console

import (
	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// render returns a list that is not live, because each refresh would search all users.
func (p *usersPage) render(bool) content {
	mayChange := p.Role.May(operator.Provision)
	list := when(p.Total > 0, empty("No users were found."))
	if len(p.Users) > 0 {
		list = table("table.list", group(headings("User", "Password set", "Old password valid until"), when(mayChange, el("td"))),
			each(p.Users, p.row))
	}
	return content{title: "Users", menu: usersPath, body: group(
		el("h1", "Users"),
		each(p.Notes, func(note *string) node { return el("p.banner.look", *note) }),
		el("div.columns",
			el("form.bar", attr("action", usersPath), textField("Name contains", "search", p.Search, ""), el("button.quiet", "Search")),
			when(mayChange, el("form.bar", attr("action", "/users/set"),
				textField("New user", "username", "", "pump-7", attr("class", "name"), attr("required"), attr("autocapitalize", "none")),
				el("button.quiet", "Add…")))),
		el("p.faint", "The broker stores ", termtext.Plural(p.Total, "MQTT user"), ". The users of password files are not listed."),
		list,
		pageLinks(p.After, address(usersPath, "search", p.Search),
			p.Next, address(usersPath, "search", p.Search, "after", p.Next), "Next page"),
	)}
}

func (p *usersPage) row(u *admin.User) node {
	name := either(p.Role.May(operator.View), el("a.name", href("/clients", "user", u.Username), u.Username), el("span.name", u.Username))
	return el("tr",
		cell("User", el("span", name, small("only with the client ID ", u.ClientID), small("shadowed by ", u.ShadowedBy),
			small("overrides ", u.Overrides))),
		cell("Password set", timestamp(u.Changed)),
		cell("Old password valid until", when(u.OldPasswordUntil != nil, el("span", timestampOr(u.OldPasswordUntil, ""),
			when(p.Role.May(operator.View), " · ", el("a", href("/clients", "user", u.Username, "oldPassword", "true"), "Who uses it?")),
			when(p.Role.May(operator.Provision), " · ", el("a", href("/users/end-old", "username", u.Username), "End now…"))))),
		when(p.Role.May(operator.Provision), el("td.n", el("span",
			el("a", href("/users/set", "username", u.Username), "Rotate…"), " · ",
			el("a", href("/users/delete", "username", u.Username), "Delete…")))))
}

var keepOldDurations = []option{
	{"0", "at once"}, {"3600", "in 1 hour"}, {"86400", "in 1 day"}, {"604800", "in 1 week"}, {"2592000", "in 30 days"},
}

func (p *setUserPage) render(bool) content {
	title := either(p.Exists, "Rotate this user's password?", "Add this user?")
	return content{title: title, menu: usersPath, body: el("form.health.look.question",
		postTo(address("/users/set", "username", p.Name, "revision", p.Revision, "add", either(p.Exists, "", "true"))),
		el("h1", title), el("p.name.subject", p.Name),
		when(p.Exists, el("p", "The user already exists. Clients that use the old password are disconnected when it ends.")),
		el("div.bar",
			el("label", "Password ", el("input", attr("name", "password"), attr("type", "password"),
				attr("autocomplete", "new-password"), attr("placeholder", "Leave empty to generate one"))),
			when(p.Exists, dropDown("The old password ends", "keep", "0", keepOldDurations))),
		el("div.confirm", el("a.button", href(usersPath), "Go back"),
			either(p.Exists, el("button.danger", "Rotate password"), el("button", "Add user"))),
	)}
}

func (p *passwordPage) render(bool) content {
	return content{title: "New password", menu: usersPath, body: el("section.health.question",
		el("h1", "Copy the password now"),
		el("p", notes["user-"+p.Result], " The broker stores only a hash, so it cannot show the password again."),
		el("dl.facts.credentials", fact("User", el("span.name", p.Username)), fact("Password", el("span#password.name", p.Password))),
		el("div.confirm", el("a.button", href(usersPath), "Back to the users")),
	)}
}

func (p *endOldPage) render(bool) content {
	q := question{
		Title: "End this user's old passwords?", Name: p.Username, Button: "End old passwords", Back: usersPath,
		Action: address("/users/end-old", "username", p.Username),
		Text:   "Devices that still use one are disconnected and locked out. The current password stays valid.",
	}
	if old := p.OldPasswordClients; old != nil && old.Count > 0 {
		q.Text += " This affects at least " + termtext.Plural(old.Count, "connected client") + "."
	}
	return q.render(true) // only those who may end passwords can open the page
}

func (p *deleteUserPage) render(bool) content {
	q := question{
		Title: "Delete this user?", Name: p.Name, Button: "Delete user", Back: usersPath,
		Action: address("/users/delete", "username", p.Name),
		Text:   "Its clients are disconnected on all nodes, and its passwords stop working. Persistent sessions are kept.",
	}
	return q.render(true) // only those who may delete users can open the page
}
