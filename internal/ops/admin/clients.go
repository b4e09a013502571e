package admin

import (
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// ClientEntry is one client in a ClientPage.
type ClientEntry struct {
	ID         string      `json:"id"`
	User       string      `json:"user,omitempty"`
	State      ClientState `json:"state" enum:"online,elsewhere,away"`
	Expires    *time.Time  `json:"expires,omitempty" doc:"When the session of an offline client expires. Absent if it never does."`
	Connection *Connection `json:"connection,omitempty" doc:"Present only if the client is connected to this node."`
}

// ClientPage is one page of the client list.
type ClientPage struct {
	Clients []ClientEntry `json:"clients"`
	Next    string        `json:"next,omitempty" doc:"Pass this as after to get the next page. Absent on the last page."`
}

const (
	// MaxPageSize is the maximum number of entries on a page.
	MaxPageSize = 1000
	// searchTime limits a substring search. When it runs out, the page holds the matches so far and
	// a cursor from which to continue.
	searchTime = 100 * time.Millisecond
)

// Clients returns a page of the clients that match a search term. The term matches a prefix of the
// client ID, or a substring if it has the form *text*. after is the last client ID of the previous
// page. This node's connections and the stored sessions of all nodes are merged into one ordered
// list.
func (a *Admin) Clients(search, after string, limit int) (*ClientPage, error) {
	q := &store.ClientQuery{After: after, Limit: min(max(limit, 1), MaxPageSize), Deadline: time.Now().Add(searchTime)}
	q.Prefix, q.Substring = splitSearch(search)
	a.scanMu.Lock() // one scan at a time, so that frequent requests cannot slow down clients
	defer a.scanMu.Unlock()
	stored, next, err := a.opts.Store.Clients(q)
	if err != nil {
		return nil, storeError(err)
	}
	online := a.onlineClients(q, next)
	compare := a.opts.Store.CompareClients
	p := &ClientPage{Clients: []ClientEntry{}, Next: next}
	for len(stored)+len(online) > 0 {
		if len(p.Clients) == q.Limit {
			p.Next = p.Clients[len(p.Clients)-1].ID
			break
		}
		order := -1
		switch {
		case len(stored) == 0:
			order = 1
		case len(online) > 0:
			order = compare(stored[0].Client, online[0].ID())
		}
		var one ClientEntry
		is := true
		if order >= 0 {
			one, is = entryOf(online[0])
			online = online[1:]
		}
		if order <= 0 {
			if order < 0 || !is {
				one, is = storedEntry(&stored[0]), true
			}
			stored = stored[1:]
		}
		if is {
			p.Clients = append(p.Clients, one)
		}
	}
	return p, nil
}

// splitSearch interprets a search term as a substring if it begins with *, and otherwise as a
// prefix.
func splitSearch(s string) (prefix, part string) {
	if rest, found := strings.CutPrefix(s, "*"); found {
		return "", strings.TrimSuffix(rest, "*")
	}
	return strings.TrimSuffix(s, "*"), ""
}

// onlineClients returns the first clients of this node that match q, in sorted order. It returns up
// to q.Limit+1, so that the caller can tell whether another page follows. If last is not empty,
// client IDs that sort after it are skipped.
func (a *Admin) onlineClients(q *store.ClientQuery, last string) []*session.Client {
	compare := a.opts.Store.CompareClients
	var first []*session.Client
	for _, c := range a.opts.Sessions.Clients() {
		id := c.ID()
		if !strings.HasPrefix(id, q.Prefix) || !strings.Contains(id, q.Substring) || q.After != "" && compare(id,
			q.After) <= 0 || last != "" && compare(id, last) > 0 {
			continue
		}
		full := len(first) > q.Limit
		if full && compare(id, first[len(first)-1].ID()) > 0 {
			continue
		}
		at, _ := slices.BinarySearchFunc(first, id, func(c *session.Client, id string) int { return compare(c.ID(), id) })
		if full {
			first = first[:len(first)-1]
		}
		first = slices.Insert(first, at, c)
	}
	return first
}

// entryOf returns the entry for a connected client, or false if the client has disconnected.
func entryOf(c *session.Client) (ClientEntry, bool) {
	s, is := c.State()
	if !is {
		return ClientEntry{}, false
	}
	return ClientEntry{ID: s.Client, User: s.Principal, State: Online, Connection: connectionOf(&s)}, true
}

func storedEntry(k *store.ClientInfo) ClientEntry {
	e := ClientEntry{ID: k.Client, User: k.Principal, State: Offline}
	switch {
	case k.ConnectedElsewhere:
		e.State = Elsewhere
	case k.ExpiresAt != 0:
		e.Expires = new(time.UnixMilli(k.ExpiresAt))
	}
	return e
}
