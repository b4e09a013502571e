package console

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// search handles the search box. It redirects to the page of a client, a user or a topic if the
// search term is exactly its name. Otherwise it searches the topics if the term looks like one, and
// else the first of the clients, the users and the topics that has a match.
func (c *Console) search(r *http.Request) (page, error) {
	words := strings.TrimSpace(r.URL.Query().Get("search"))
	to := address("/clients", "search", words)
	switch {
	case words == "":
	case c.Admin.StateOf(words) != "":
		to = clientPath(words)
	case c.isUser(words):
		to = userPath(words)
	case strings.ContainsAny(words, "#+") || c.Admin.Topic(words) != nil:
		to = address("/topics", "filter", words)
	case strings.Contains(words, "/"):
		to = address("/topics", "search", words)
	case c.hasEvents(r.Context(), words):
		to = clientPath(words) // it has left, or it was refused
	case c.matchesClients(r.Context(), words):
	case c.matchesUsers(words):
		to = address(usersPath, "search", words)
	case c.Admin.SearchTopics(words, "", 1).Total > 0:
		to = address("/topics", "search", words)
	}
	return nil, &redirect{to}
}

func (c *Console) isUser(name string) bool {
	account := c.Admin.Account(name)
	return account.Stored != nil || account.Elsewhere != ""
}

func (c *Console) hasEvents(ctx context.Context, client string) bool {
	ctx, cancel := context.WithTimeout(ctx, extraTimeout)
	defer cancel()
	q := admin.ClusterEventQuery{EventQuery: admin.EventQuery{Client: client, Limit: 1}, Node: admin.AllNodes}
	found, err := c.Admin.Cluster().Events(ctx, q)
	return err == nil && len(found.Events) > 0
}

func (c *Console) matchesClients(ctx context.Context, words string) bool {
	clients, err := c.Admin.Cluster().Clients(ctx, &admin.ClientQuery{ClientFilter: admin.ClientFilter{Search: words}, Brief: true})
	return err != nil || clients.Total > 0
}

func (c *Console) matchesUsers(words string) bool {
	users, err := c.Admin.StoredUsers(words, "", 1)
	return err == nil && len(users.Users) > 0
}

// searchWords are the words that a text has to contain, in lower case.
type searchWords []string

func splitWords(text string) searchWords {
	const maxWords = 10
	all := strings.Fields(strings.ToLower(text))
	return all[:min(len(all), maxWords)]
}

// areIn reports whether a text in lower case contains all the words.
func (w searchWords) areIn(text string) bool {
	return !slices.ContainsFunc(w, func(word string) bool { return !strings.Contains(text, word) })
}
