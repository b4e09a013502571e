package console

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// problem is a problem of one or several nodes, with what an operator can do about it here.
type problem struct {
	admin.Problem
	Nodes []*admin.Node // empty on a standalone broker
	Ban   *admin.Ban    // of the refused client, if it has one

	// Remedy is highlighted, so it must be safe without a second thought: it may not delete
	// anything, disconnect a working device, or undo an operator's decision. All else belongs in
	// Actions.
	Remedy  []action // for operators
	Actions []action // for operators
	Details []action // for every role
}

// collectProblems returns the problems of this node, and those that the others have announced.
func (c *Console) collectProblems(o *admin.Overview, nodes []admin.Node) (all []problem) {
	for i := range nodes {
		n, reported := &nodes[i], nodes[i].Problems
		if n.Self {
			reported = o.Problems // these are complete, and have their links
		}
		if n.Stale || n.State == admin.NodeDead {
			continue
		}

		for _, p := range reported {
			same := slices.IndexFunc(all, func(other problem) bool { return other.Name == p.Name && other.Text == p.Text })
			if same < 0 {
				same, all = len(all), append(all, c.withActions(p))
			}
			if o.Cluster != nil {
				all[same].Nodes = append(all[same].Nodes, n)
			}
		}
	}
	return all
}

// withActions adds the buttons that follow from the kind and the subject of a problem.
func (c *Console) withActions(p admin.Problem) problem {
	out, s := problem{Problem: p}, p.Subject
	isClient := s.Kind == health.ClientSubject
	switch {
	case p.Is(health.ConnectsRefused):
		out.Ban = c.Admin.FindBan(either(isClient, s.Name, ""), s.User, netip.Addr{})
		if out.Ban == nil {
			out.Remedy = c.loginRemedy(s)
		}
	case isClient && (p.Is(health.PublishesRefused) || p.Is(health.SubscriptionsRefused)):
		out.Details = []action{{"Permissions", clientPath(s.Name) + "#permissions"}}
	case isClient && (p.Is(health.Flapping) || p.Is(health.ShortConnections)):
		out.Actions = []action{{"Ban…", address("/bans/add", "client", s.Name)}}
	case p.Is(health.BridgeRemoved) && isClient:
		out.Actions = []action{{"Delete session…", address("/client/delete", "id", s.Name)}}
	case p.Is(health.BridgeMessagesSetAside) && s.Name != "":
		out.Actions = []action{discardAction(s.Name)}
	case p.Is(health.MessagesDropped):
		out.Details = []action{{"Slow clients", "/clients?state=connected&sort=lag"}}
	case p.Is(health.StoreFull) || p.Is(health.DiskNearlyFull):
		out.Details = []action{{"Largest backlogs", "/clients?sort=" + admin.ByBacklog}}
	case isClient && !store.KindOf(s.Name).IsConsumer(): // its messages wait
		out.Actions = []action{c.releaseAction(s.Name)}
	}

	if link := p.Link; link != "" && link != subjectPath(s) && s.Kind != health.BridgeSubject {
		out.Details = append(out.Details, action{titleOf(link), link})
	}
	return out
}

// releaseAction makes a subscriber give up the messages that it holds.
func (c *Console) releaseAction(id string) action {
	if c.Admin.StateOf(id) == admin.Offline {
		return action{"Delete session…", address("/client/delete", "id", id)}
	}
	return action{"Disconnect…", address("/client/disconnect", "id", id)}
}

// loginRemedy returns the action that would let a refused client in, if that is safe.
func (c *Console) loginRemedy(refused health.Subject) []action {
	switch account := c.Admin.Account(refused.User); {
	case refused.Cause != health.WrongCredentials || !account.MaySet || !account.Deleted.IsZero():
		return nil
	case account.Stored != nil:
		// Anyone can claim the name, so the device that has the right password must keep working.
		return []action{{"Set a new password…", address("/users/set", "username", refused.User, "keep", keepOldForWeek)}}
	}
	return []action{{"Add this user…", address("/users/set", "username", refused.User)}}
}

// titleOf returns the name of the page at an address.
func titleOf(link string) string {
	path, _, _ := strings.Cut(link, "?")
	for _, s := range allSections(true) {
		if i := slices.IndexFunc(s.pages, func(e menuEntry) bool { return e.path == path }); i >= 0 {
			return s.pages[i].title
		}
	}
	return "Details"
}

// subjectPath returns the page of a subject, or "" if it has none.
func subjectPath(s health.Subject) string {
	switch s.Kind {
	case health.ClientSubject:
		return clientPath(s.Name)
	case health.UserSubject:
		return userPath(s.Name)
	case health.GroupSubject:
		return address("/groups", "name", s.Name)
	case health.BridgeSubject:
		return bridgePath(s.Name)
	}
	return ""
}

func subjectLink(s health.Subject, text string) node {
	return el(either(text == s.Name, "a.name", "a"), href(subjectPath(s)), text)
}

// statement returns the text of the problem, in which the subject is a link.
func (p *problem) statement() node {
	s := p.Subject
	if subjectPath(s) == "" {
		return group(capital(p.Text))
	}

	mention, name := strconv.Quote(s.Name), s.Name
	if s.Kind == health.BridgeSubject || store.KindOf(s.Name).IsConsumer() {
		mention = consumerLabel(s.Name)
		name = capital(mention)
	}
	before, after, found := strings.Cut(p.Text, mention)
	if !found { // an announcement has shortened the text
		return group(capital(p.Text), " ", subjectLink(s, name))
	}
	return group(capital(before), subjectLink(s, name), after)
}

func (p *problem) render(isOperator bool) node {
	title := cmp.Or(problemTitles[p.Name], p.Name) // a newer node may know more kinds
	return el(either(p.Critical, "div.problem.ill", "div.problem"), attr("data-problem", p.Name),
		el("div", el("p.title", title),
			el("p.statement", p.statement()), banNote(p.Ban), serverResponse(p.Response, isOperator),
			el("p.faint", when(len(p.Nodes) > 0, el("span.origin", "On ", p.nodeNames(), ". ")),
				when(p.Hint != "", remedy("span", fillIn(strings.TrimSuffix(p.Hint, "."), p.Subject.User)), ". "),
				el("a", href("/docs/reference/problems.md#health-problems"), attr("title", p.Name), "Help"))),
		el("div.actions", when(isOperator, each(p.Remedy, remedyButton), each(p.Actions, (*action).render)),
			each(p.Details, (*action).render)))
}

// nodeNames links to the consoles of the other nodes, which have the details of their problems.
func (p *problem) nodeNames() node {
	return each(p.Nodes, func(n **admin.Node) node {
		name := group(cmp.Or((*n).NodeName, (*n).ID))
		if url := (*n).ReachableConsole(); url != "" && !(*n).Self {
			name = el("a", consoleOfNode(url), name)
		}
		return group(when(n != &p.Nodes[0], ", "), name)
	})
}

func remedyButton(a *action) node { return el("a.button.remedy", href(a.path), a.title) }

// fillIn puts a user's name into the command of a hint. Only a command can change a password file.
func fillIn(hint, user string) string {
	return strings.Replace(hint, " FILE USER", " FILE "+health.Argument(user, "USER"), 1)
}
