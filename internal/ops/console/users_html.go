package console

import (
	"cmp"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

var userStates = []option{
	{"", "any"}, {string(admin.UserOnline), "online"}, {string(admin.UserRefused), "refused"}, {string(admin.UserBanned), "banned"},
}

// render returns a list that is not live, because each refresh would search all users.
func (p *usersPage) render(bool) content {
	mayChange, mayView := p.Role.May(operator.Provision), p.Role.May(operator.View)
	list := when(p.Total > 0, empty("No users were found."))
	if len(p.Users) > 0 {
		columns := group(headings("User"), when(mayView, headings("State")), headings("Password set"),
			when(mayChange, unlabeled("Actions")))
		list = table("table.list.inline.users", columns, each(p.Users, p.row))
	}
	first := address(usersPath, "search", p.Search, "state", string(p.State))
	next := address(usersPath, "search", p.Search, "state", string(p.State), "after", p.Next)
	return content{title: "Users", menu: usersPath, body: group(
		el("h1", "Users"),
		each(p.Notes, func(note *string) node { return el("p.banner.look", *note) }),
		el("div.toolbar",
			el("form.bar", local("action", usersPath), textField("Name contains", "search", p.Search, ""),
				when(mayView, dropDown("State", "state", string(p.State), userStates, attr("class", "narrow"))),
				el("button.quiet", "Search")),
			when(mayChange, el("form.bar", local("action", "/users/set"),
				textField("New user", "username", "", "pump-7", attr("class", "name"), attr("required"), attr("autocapitalize", "none")),
				el("button", "Add…"), el("a.button", href("/users/import"), "Import a file…")))),
		coverageNotice(p.Coverage),
		el("p.faint.total", "The broker stores ", termtext.Plural(p.Total, "MQTT user"), ".",
			when(p.Total == 0, " The users of password files are not listed.")),
		list, pageLinks(p.After, first, p.Next, next, "Next page"),
	)}
}

func (p *usersPage) row(u *admin.User) node {
	mayChange, seen := p.Role.May(operator.Provision), p.Presences[u.Username]
	name, state := el("span.name", u.Username), node(nil)
	if seen != nil {
		name, state = userLink(u.Username), el("td.whole", userBadge(seen.State()), " ", el("small", describePresence(seen)))
	}
	return el("tr",
		el("td.who", name, small("only with the client ID ", u.ClientID), small("shadowed by ", u.ShadowedBy),
			small("overrides ", u.Overrides)),
		state,
		cell("Password set", el("span", recently(u.Changed), when(u.OldPasswordUntil != nil, el("small",
			"Old password valid until ", timestampOr(u.OldPasswordUntil, ""),
			when(seen != nil, " · ", el("a", href("/clients", "user", u.Username, "oldPassword", "true"), "Who uses it?")),
			when(mayChange, " · ", el("a", href("/users/end-old", "username", u.Username), "End now…")))))),
		when(mayChange, el("td.n.row-actions",
			el("a", href("/users/set", "username", u.Username), "Rotate…"), " ",
			el("a", href("/users/delete", "username", u.Username), "Delete…"))))
}

func userBadge(state admin.UserState) node {
	switch state {
	case admin.UserOnline:
		return el("span.state.online", "online")
	case admin.UserRefused:
		return el("span.state.look", "refused")
	case admin.UserBanned:
		return el("span.state.ill", "banned")
	case admin.UserOffline:
		return el("span.state", "offline")
	}
	return el("span.state.unknown", "not seen recently")
}

// describePresence returns the detail that goes with a user's state.
func describePresence(p *admin.Presence) node {
	switch p.State() {
	case admin.UserBanned:
		return group(when(p.Ban.Expires != nil, "until ", timestampOr(p.Ban.Expires, ""), " "), p.Ban.Reason)
	case admin.UserOnline:
		return group(either(p.Connections > 1, termtext.Plural(p.Connections, "connection"), "for "+ago(p.Since)),
			when(p.IsRefused(), ", ", el("span.warn", "but refused ", recently(p.Refused.Time))))
	case admin.UserRefused:
		return group(recently(p.Refused.Time), ": ", p.Refused.Reason)
	case admin.UserOffline:
		return either(p.Ended.Time.IsZero(), group("with a session"), group("for ", ago(p.Ended.Time)))
	}
	return nil
}

const keepOldForWeek = "604800"

var keepOldDurations = []option{
	{"0", "at once"}, {"3600", "in 1 hour"}, {"86400", "in 1 day"}, {keepOldForWeek, "in 1 week"}, {"2592000", "in 30 days"},
}

func (p *setUserPage) render(bool) content {
	title := either(p.Exists, "Rotate this user's password?", "Add this user?")
	return content{title: title, menu: usersPath, body: el("form.health.look.question",
		postTo(address("/users/set", "username", p.Name, "revision", p.Revision, "add", either(p.Exists, "", "true"))),
		el("h1", title), el("p.name.subject", p.Name),
		when(p.Exists, el("p", "The user already exists. Clients that use the old password are disconnected when it ends.")),
		when(!p.Deleted.IsZero(), el("p.banner.look", "This user was deleted ", recently(p.Deleted),
			". With its former password, the device that was locked out can connect again.")),
		el("div.bar",
			el("label", "Password ", el("input", attr("name", "password"), attr("type", "password"),
				attr("autocomplete", "new-password"), attr("placeholder", "Leave empty to generate one"))),
			when(p.Exists, dropDown("The old password ends", "keep", cmp.Or(p.KeepOld, "0"), keepOldDurations))),
		el("div.confirm", el("a.button", href(usersPath), "Go back"),
			either(p.Exists, el("button.danger", "Rotate password"), el("button", "Add user"))),
	)}
}

func (p *passwordPage) render(isOperator bool) content {
	return content{title: "New password", menu: usersPath, body: el("section.health.question",
		el("h1", "Copy the password now"),
		el("p", notes["user-"+p.Result], " The broker stores only a hash, so it cannot show the password again."),
		when(p.Note != "", el("p.banner.look", p.Note)),
		el("dl.facts.credentials", fact("User", el("span.name", p.Username)),
			fact("Password", el("span#password.name", p.Password), " ", copyButton("password", "the password"))),
		el("div.confirm", el("a.button", href(usersPath), "Back to the users"),
			when(isOperator, el("a.button", href("/connect", "user", p.Username), "Client settings"))),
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
