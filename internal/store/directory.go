package store

import "time"

// Directory is an optional interface of a Store. It lets operators list and search the stored
// clients.
type Directory interface {
	// Clients returns one page of the stored clients that match q, in the byte order of their IDs.
	// To get the following page, pass next as q.After. next is empty on the last page.
	Clients(q *ClientQuery) (found []ClientInfo, next string, err error)
}

// ClientQuery selects the clients that Directory.Clients returns. Hidden sessions are left out,
// unless Prefix has KindEvent. That query has one page, and also lists those with only a will left.
type ClientQuery struct {
	After    string    // list only IDs that sort after this one; empty for the first page
	Prefix   string    // list only IDs with this prefix
	Limit    int       // maximum number of clients to return; must be positive
	Deadline time.Time // time after which the page may be cut short; zero for no deadline
	// WithFilters asks for ClientInfo.Filters.
	WithFilters bool
}

// ClientInfo summarizes a stored client.
type ClientInfo struct {
	Client             string
	Principal          string
	Persistent         bool // the session outlives the connection
	ConnectedElsewhere bool // the client is currently connected to another node
	// ExpiresAt is when the session expires, in Unix milliseconds. It is 0 if the session never
	// expires or the client is still connected.
	ExpiresAt int64
	// Node is the ID of the other node if ConnectedElsewhere is set, or 0 if it is not known.
	Node uint64
	// Filters lists the topic filters of a persistent session, as the client sent them.
	Filters []string
}

// ShouldStop reports whether a search has reached its limit or its deadline, given how many clients
// it has found and how many it has examined.
func (q *ClientQuery) ShouldStop(found, examined int) bool {
	const step = 256 // the clock is read only once per this many client IDs
	return found >= q.Limit || (examined%step == step-1 && !q.Deadline.IsZero() && time.Now().After(q.Deadline))
}

// Backlog counts the messages that are pending for one session or shared subscription group.
type Backlog struct {
	Recipient string // a client ID, or "$share/name/filter"
	IsGroup   bool
	Messages  int64
	Bytes     int64 // the size of their records, which other recipients may share
}
