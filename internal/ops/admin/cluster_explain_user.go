package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// maxNamedClients limits the clients that an explanation names, because a fleet may share one user.
const maxNamedClients = 5

// userClients is what the nodes know about the clients of a user.
type userClients struct {
	ids   []string // the best one to check comes first; may be empty
	count int      // at least the length of ids
	how   string   // a clause that relates the user to ids, such as "is connected as"
	// seen means that a node remembers a connection of the user, even if that had no client ID.
	seen bool
	gap  string // why clients may be missing, or ""
}

// explainAsUser continues the explanation for an absent client with the user of the same name.
func (c *Cluster) explainAsUser(ctx context.Context, name, id string, asClient *Explanation) (*Explanation, error) {
	if !asClient.isUnknown { // what happened to the client with this ID is the better answer
		if found := c.findConnectedClients(ctx, name, id); len(found.ids) > 0 {
			asClient.Steps = append(asClient.Steps, found.step(id))
		}
		return asClient, nil
	}

	found := c.findUserClients(ctx, name, id)
	if !found.seen {
		return asClient, nil
	}
	out, err := c.explainUser(ctx, name, id, found)
	if err == nil {
		out.insertClientStep(Step{"client", fmt.Sprintf("no client has the ID %q, but a user has that name", id)})
	}
	return out, err
}

// explainUser checks one of a user's clients, or says why there is none.
func (c *Cluster) explainUser(ctx context.Context, name, user string, found userClients) (*Explanation, error) {
	question := explainRequest{Topic: name, User: user}
	if len(found.ids) > 0 {
		question = explainRequest{Topic: name, Client: found.ids[0]}
	}
	out, err := c.explain(ctx, question)
	if err != nil {
		return nil, err
	}

	if len(found.ids) > 0 {
		out.Client = question.Client
		out.insertClientStep(found.step(user))
	}
	if found.count > 1 {
		out.addUnknown(fmt.Sprintf("only client %q was checked; give the ID of another client to check that one", truncate(out.Client)))
	}
	if found.gap != "" {
		out.addUnknown(found.gap)
	}
	return out, nil
}

// findUserClients prefers connected clients, then the client that was last seen, and then sessions.
// name is the topic, which may be empty.
func (c *Cluster) findUserClients(ctx context.Context, name, user string) userClients {
	if found := c.findConnectedClients(ctx, name, user); found.seen || !utf8.ValidString(user) {
		return found
	}
	// The session log also has the clients of nodes that are too old to answer.
	if found := c.local.findStoredClients(ctx, user, Elsewhere, "is connected as"); found.seen {
		return found
	}

	question := explainRequest{User: user}
	e := c.local.newExplainer(question.withEvidence(opEvidence.ask(ctx, c, c.members(), question), 0))
	last := e.lastEnd()
	// An event has only the beginning of a long ID.
	if last != nil && last.Client != "" && len(last.Client) < maxText {
		return userClients{ids: []string{last.Client}, count: 1, how: "is not connected, and was last seen as", seen: true}
	}
	found := c.local.findStoredClients(ctx, user, Offline, "is not connected, and has a session as")
	found.seen = found.seen || last != nil
	return found
}

// findConnectedClients sorts by age, newest first, but begins with a subscriber of the topic.
func (c *Cluster) findConnectedClients(ctx context.Context, name, user string) userClients {
	if !utf8.ValidString(user) { // JSON would turn it into the name of another user
		return userClients{}
	}
	q := connectionQuery{User: user, Sort: "newest", Limit: maxNamedClients}
	ids, count := c.findConnectionIDs(ctx, q)
	if count > 1 && topic.ValidName(name) {
		q.Subscription, q.Limit = name, 1
		if subscribed, _ := c.findConnectionIDs(ctx, q); len(subscribed) > 0 {
			ids = slices.DeleteFunc(ids, func(id string) bool { return id == subscribed[0] })
			ids = slices.Insert(ids, 0, subscribed[0])
		}
	}
	return userClients{ids: ids, count: count, how: "is connected as", seen: len(ids) > 0}
}

// findConnectionIDs ignores the nodes that give no answer, because the explanation names them.
func (c *Cluster) findConnectionIDs(ctx context.Context, q connectionQuery) (ids []string, count int) {
	var all []rankedClient
	for _, a := range opConnections.ask(ctx, c, c.members(), q) {
		all, count = append(all, a.value.Clients...), count+a.value.Matches
	}
	slices.SortFunc(all, func(a, b rankedClient) int { return cmp.Or(cmp.Compare(a.Rank, b.Rank), cmp.Compare(a.ID, b.ID)) })
	for _, one := range all {
		ids = append(ids, one.ID)
	}
	return ids, count
}

// findStoredClients searches the store for a limited time.
func (a *Admin) findStoredClients(ctx context.Context, user string, state ClientState, how string) userClients {
	q := ClientQuery{ClientFilter: ClientFilter{User: user, State: string(state)}, Limit: maxNamedClients}
	page, err := a.localClients(q.limitedBy(ctx))
	// many IDs begin with the user name
	if err == nil && len(page.Clients) == 0 && page.Next != "" {
		q.Search = user
		if named, err := a.localClients(q.limitedBy(ctx)); err == nil && len(named.Clients) > 0 {
			page = named
		}
	}
	if err != nil {
		return userClients{gap: "the user's sessions could not be searched: " + err.Error()}
	}
	found := userClients{how: how, seen: len(page.Clients) > 0}
	for _, e := range page.Clients {
		found.ids = append(found.ids, e.ID)
	}
	if found.seen {
		found.count = max(page.Total, len(found.ids))
	} else if page.Next != "" {
		found.gap = "not all stored sessions were searched; list the user's sessions: rocketmqtt sessions list --user=" + shellQuote(user)
	}
	return found
}

// step names the clients, of which there must be at least one.
func (u *userClients) step(user string) Step {
	var quoted []string
	for _, id := range u.ids[:min(len(u.ids), maxNamedClients)] {
		quoted = append(quoted, fmt.Sprintf("%q", truncate(id)))
	}
	text := fmt.Sprintf("user %q %s %s", user, u.how, strings.Join(quoted, ", "))
	if more := u.count - len(quoted); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return Step{"client", text}
}

// insertClientStep puts a step before the others that follow the steps about the topic.
func (x *Explanation) insertClientStep(s Step) {
	i := slices.IndexFunc(x.Steps, func(other Step) bool { return other.About != "topic" })
	if i < 0 {
		i = len(x.Steps)
	}
	x.Steps = slices.Insert(x.Steps, i, s)
}
