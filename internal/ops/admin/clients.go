package admin

import (
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// ClientEntry is a client in a list.
type ClientEntry struct {
	ID         string      `json:"id"`
	User       string      `json:"user,omitempty"`
	State      ClientState `json:"state" enum:"online,elsewhere,away"`
	Expires    *time.Time  `json:"expires,omitempty" doc:"Of a client that is away: when its session ends. Without it, never."`
	Connection *Connection `json:"connection,omitempty" doc:"Only of a client that is online at this node."`
}

// ClientPage is a part of the list of clients.
type ClientPage struct {
	Clients []ClientEntry `json:"clients"`
	Next    string        `json:"next,omitempty" doc:"Behind which client id the list goes on; give it as after. There is none on the last page."`
}

const (
	// MostListed is how many entries a page has at most.
	MostListed = 1000
	// searchTime is how long a page looks for client ids that have a part in the middle. Then it has what was found, and says where to go on.
	searchTime = 100 * time.Millisecond
)

// Clients lists clients whose ids begin with search, or have *search* in them, from the first one behind after. Those of all nodes are in one
// order.
func (a *Admin) Clients(search, after string, limit int) (*ClientPage, error) {
	q := &store.ClientQuery{After: after, Limit: min(max(limit, 1), MostListed), Until: time.Now().Add(searchTime)}
	q.Prefix, q.Part = splitSearch(search)
	a.walking.Lock() // one at a time: who asks often waits, not the clients
	defer a.walking.Unlock()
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

// splitSearch turns what people type into a prefix, or *part* into a part.
func splitSearch(s string) (prefix, part string) {
	if rest, found := strings.CutPrefix(s, "*"); found {
		return "", strings.TrimSuffix(rest, "*")
	}
	return strings.TrimSuffix(s, "*"), ""
}

// onlineClients returns the first clients that are connected to this node and that q asks for, one more than a page has, in order; none behind last, unless that is empty.
func (a *Admin) onlineClients(q *store.ClientQuery, last string) []*session.Client {
	compare := a.opts.Store.CompareClients
	var first []*session.Client
	for _, c := range a.opts.Sessions.Clients() {
		id := c.ID()
		if !strings.HasPrefix(id, q.Prefix) || !strings.Contains(id, q.Part) || q.After != "" && compare(id, q.After) <= 0 || last != "" && compare(id, last) > 0 {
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

// entryOf is the entry of a connected client; false: it has left.
func entryOf(c *session.Client) (ClientEntry, bool) {
	s, is := c.State()
	if !is {
		return ClientEntry{}, false
	}
	return ClientEntry{ID: s.Client, User: s.Principal, State: Online, Connection: connectionOf(&s)}, true
}

func storedEntry(k *store.Known) ClientEntry {
	e := ClientEntry{ID: k.Client, User: k.Principal, State: Away}
	switch {
	case k.Served:
		e.State = Elsewhere
	case k.ExpiresAt != 0:
		e.Expires = new(time.UnixMilli(k.ExpiresAt))
	}
	return e
}
