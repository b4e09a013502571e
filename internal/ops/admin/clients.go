package admin

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// ClientEntry is one client in a ClientPage.
type ClientEntry struct {
	ID         string       `json:"id" doc:"The client ID."`
	User       string       `json:"user,omitempty" doc:"The authenticated user, who owns the session."`
	State      ClientState  `json:"state" enum:"online,elsewhere,away" doc:"online: connected to this node. elsewhere: connected to another node. away: offline, with a persistent session."`
	Node       string       `json:"node,omitempty" doc:"The name of this node, or the ID of the other node that the client is connected to. Absent if the client is offline or the node is not known yet."`
	NodeID     string       `json:"nodeId,omitempty" doc:"In a cluster, the ID of the node that the client is connected to."`
	NodeName   string       `json:"nodeName,omitempty" doc:"In a cluster, the name of that node, if it is known."`
	Expires    *time.Time   `json:"expires,omitempty" doc:"When the session of an offline client expires. Absent if it never does."`
	Connection *Connection  `json:"connection,omitempty" doc:"Absent if the client is offline, or if its node did not answer or was not asked."`
	Backlog    *BacklogSize `json:"backlog,omitempty" doc:"Present only with sort=backlog, on a standalone broker."`
	Bridge     string       `json:"bridge,omitempty" doc:"Present if the session belongs to a bridge or webhook: its state in GET /bridges, or failing if it is connected but some messages fail."`
}

// ClientPage is one page of the client list.
type ClientPage struct {
	Clients  []ClientEntry `json:"clients" doc:"The matching clients. The time of a search and the data from other nodes are limited, so a page that is not the last one may be short or empty."`
	Next     string        `json:"next,omitempty" doc:"Pass this as after to get the next page. Absent on the last page."`
	Total    int           `json:"total" doc:"The number of matching clients on all pages."`
	TotalIs  Accuracy      `json:"totalIs" enum:"exact,estimate,minimum" doc:"estimate: the total was counted up to 15 s ago, because there are many sessions. minimum: counting stopped after a second, or a node that may have further matches did not answer."`
	Notes    []string      `json:"notes,omitempty" doc:"Sentences that say which clients this node could not examine or rank."`
	Coverage *NodeCoverage `json:"coverage,omitempty" doc:"Names the nodes that were needed for this page, but did not answer. Absent on a standalone broker."`
}

// ClientQuery selects one page of clients.
type ClientQuery struct {
	ClientFilter
	Sort  string `query:"sort" enum:"id,backlog,lag,unacknowledged,received,sent,traffic,newest,oldest" default:"id" doc:"id sorts in byte order. newest and oldest sort by connect time. The others put the largest value first, and traffic is the sum of received and sent. Offline clients and the clients of nodes that do not answer follow by ID, except with backlog, which ranks all clients by the bytes that are pending for them. On RocketMQ, backlog is the same as id. A client whose value changes between pages may be skipped or repeated."`
	After string `query:"after" doc:"The value of next from the previous page."`
	Limit int    `query:"limit" minimum:"1" maximum:"1000" default:"50" doc:"The maximum number of clients."`
	Brief bool   `query:"brief" doc:"Do not ask other nodes for their clients' connections, unless a filter or the order needs them. This makes a long list faster."`

	maxTime time.Duration // see WithSearchTime
}

const (
	// MaxPageSize is the maximum number of entries on a page.
	MaxPageSize = 1000
	// SortByID is the default order of clients.
	SortByID = "id"
	// searchTime limits the scan of the store for one page. When it runs out, the page holds the
	// matches so far and a cursor from which to continue.
	searchTime = 500 * time.Millisecond
	// unranked is the rank of a client that has no value to sort by.
	unranked = math.MaxInt64
)

// rankOf returns the function that ranks a connected client, lowest first, or nil if the order is
// unknown.
func (l *clientListing) rankOf(order string) func(*session.State) int64 {
	return map[string]func(*session.State) int64{
		SortByID:         func(*session.State) int64 { return unranked },
		ByBacklog:        func(s *session.State) int64 { return l.backlogs.rank(s.Client) },
		ByLag:            func(s *session.State) int64 { return -s.Lag },
		ByUnacknowledged: func(s *session.State) int64 { return -int64(s.Unacknowledged) },
		ByReceived:       func(s *session.State) int64 { return -s.Received },
		BySent:           func(s *session.State) int64 { return -s.Sent },
		"traffic":        func(s *session.State) int64 { return -s.Received - s.Sent },
		"newest":         func(s *session.State) int64 { return -s.Connected.UnixMilli() },
		"oldest":         func(s *session.State) int64 { return s.Connected.UnixMilli() },
	}[order]
}

// clientKey is the position of a client in the list.
type clientKey struct {
	rank int64
	id   string
}

func (k clientKey) compare(other clientKey) int {
	return cmp.Or(cmp.Compare(k.rank, other.rank), cmp.Compare(k.id, other.id))
}

// clientCursor is the content of ClientPage.Next.
type clientCursor struct {
	clientKey
	// unrankedNodes has the IDs of the nodes that missed a page of the ranking. Their clients
	// follow by ID even if they answer later, because some would otherwise be skipped.
	unrankedNodes []string
}

// encode returns "rank,node,node:ID" or, in the order of IDs, the client ID itself.
func (c clientCursor) encode(order string) string {
	if order == SortByID {
		return c.id
	}
	return strings.Join(append([]string{strconv.FormatInt(c.rank, 36)}, c.unrankedNodes...), ",") + ":" + c.id
}

func parseClientCursor(order, cursor string) (clientCursor, error) {
	switch {
	case cursor == "":
		return clientCursor{clientKey: clientKey{rank: math.MinInt64}}, nil
	case order == SortByID:
		return clientCursor{clientKey: clientKey{unranked, cursor}}, nil
	}

	head, id, found := strings.Cut(cursor, ":")
	fields := strings.Split(head, ",")
	rank, err := strconv.ParseInt(fields[0], 36, 64)
	if err != nil || !found {
		return clientCursor{}, errBadCursor("after")
	}
	return clientCursor{clientKey{rank, id}, fields[1:]}, nil
}

// clientListing is the state of the request for one page.
type clientListing struct {
	*clientMatcher
	a         *Admin
	order     string
	rank      func(*session.State) int64
	after     clientCursor
	limit     int
	maxTime   time.Duration   // for all scans of the store together; if 0, each has its own limit
	deadline  time.Time       // the end of maxTime, once the scans have begun
	connected map[string]bool // the IDs of all clients of this node
	rows      []clientRow     // candidates for the page
	end       *clientKey      // see endAt
	backlogs  *backlogRanking // nil unless the list is ranked by backlog
	examined  int             // the stored clients that have been read

	reported    map[string]clientRow // the matches that other nodes have sent, by client ID
	unstored    int                  // the matches on other nodes that the store cannot find
	rankedNodes map[uint64]bool      // the runs of the nodes whose clients are in the ranking
}

type clientRow struct {
	key   clientKey
	entry ClientEntry
	state *session.State // for a client of this node; formatted only if the row is on the page
}

// localClients returns a page of this node's connections and the stored sessions of all nodes,
// merged into one ordered list. The cost of a page grows with the number of connections, but not
// with the number of stored sessions. Only the total does; see countClientsLocked.
func (a *Admin) localClients(q *ClientQuery) (*ClientPage, error) {
	l, err := a.newClientListing(q)
	if err != nil {
		return nil, err
	}
	return l.list()
}

func (a *Admin) newClientListing(q *ClientQuery) (l *clientListing, err error) {
	l = &clientListing{a: a, order: cmp.Or(q.Sort, SortByID), limit: min(max(q.Limit, 1), MaxPageSize), maxTime: q.maxTime}
	l.rank = l.rankOf(l.order)
	if l.rank == nil {
		return nil, errInvalidClientQuery("sort", l.order,
			"use id, backlog, lag, unacknowledged, received, sent, traffic, newest or oldest")
	}
	l.clientMatcher, err = a.newClientMatcher(&q.ClientFilter)
	if err != nil {
		return nil, err
	}

	l.after, err = parseClientCursor(l.order, q.After)
	if slices.Contains(l.after.unrankedNodes, a.cluster.self().ID) {
		l.rank = l.rankOf(SortByID)
	}
	return l, err
}

func (l *clientListing) isFirstPage() bool { return l.after.rank == math.MinInt64 }

// list merges this node's connections, the reported clients and the store into a page.
func (l *clientListing) list() (p *ClientPage, err error) {
	l.a.listings.mu.Lock()
	defer l.a.listings.mu.Unlock()
	if l.order == ByBacklog {
		l.backlogs, err = l.a.rankBacklogsLocked(l.isFirstPage())
		if err != nil {
			return nil, err
		}
	}

	clients := l.a.opts.Sessions.Clients()
	l.connected = make(map[string]bool, len(clients))
	for _, c := range clients {
		l.connected[c.ID()] = true
	}
	online, _ := l.addOnline(clients)
	for id, row := range l.reported {
		if !l.connected[id] && l.wants(row.key) {
			l.insert(row)
		}
	}
	if l.maxTime > 0 {
		l.deadline = time.Now().Add(l.maxTime)
	}
	if err := l.addHolders(); err != nil {
		return nil, err
	}
	if err := l.addStored(); err != nil {
		return nil, err
	}

	p = l.page()
	p.Total, p.TotalIs = len(p.Clients), Exact
	if l.backlogs != nil {
		p.Notes = slices.Clone(l.backlogs.notes)
	}
	if !l.isFirstPage() || p.Next != "" {
		p.Total, p.TotalIs, err = l.countClientsLocked(online)
		p.Total = max(p.Total+l.unstored, len(p.Clients))
	}
	return p, err
}

// addOnline adds the first matches among clients of this node. It returns the number of all
// matches, and how many of them another node cannot find in the store.
func (l *clientListing) addOnline(clients []*session.Client) (matches, unstored int) {
	var s session.State
	for _, c := range clients {
		var ok bool
		s, ok = l.matchOnline(c)
		if !ok {
			continue
		}
		matches++
		if !l.storeDecides(s.Expiry != 0) {
			unstored++
		}
		if key := (clientKey{l.rank(&s), s.Client}); l.wants(key) {
			l.insert(clientRow{key: key, entry: ClientEntry{ID: s.Client, User: s.Principal, State: Online, Node: l.self}, state: new(s)})
		}
	}
	return matches, unstored
}

// wants reports whether a client would be among the rows. There is one row more than fits on the
// page, to tell whether another page follows.
func (l *clientListing) wants(key clientKey) bool {
	return key.compare(l.after.clientKey) > 0 && (len(l.rows) <= l.limit || key.compare(l.rows[l.limit].key) < 0)
}

func (l *clientListing) insert(row clientRow) {
	i, _ := slices.BinarySearchFunc(l.rows, row.key, func(r clientRow, k clientKey) int { return r.key.compare(k) })
	l.rows = slices.Insert(l.rows[:min(len(l.rows), l.limit)], i, row)
}

// endAt ends the page no later than at the key where the store or another node has stopped,
// because its further clients could be missing between the later rows.
func (l *clientListing) endAt(key clientKey) {
	if l.end == nil || key.compare(*l.end) < 0 {
		l.end = &key
	}
}

func (l *clientListing) needsStore() bool {
	return l.storeDecides(true) && (l.allows(Offline) || l.allows(Elsewhere))
}

// addStored adds the first matching clients that are known only from the store.
func (l *clientListing) addStored() error {
	isFull := len(l.rows) > l.limit && l.rows[l.limit].key.rank != unranked
	if !l.needsStore() || isFull || (l.end != nil && l.end.rank != unranked) {
		return nil
	}

	after := ""
	if l.after.rank == unranked {
		after = l.after.id
	}
	stoppedAt, err := l.scanStored(after, l.limit+2, searchTime, func(e *ClientEntry) bool {
		key := clientKey{l.backlogs.rank(e.ID), e.ID}
		if key.rank != unranked { // addHolders has seen it
			return true
		}
		if !l.wants(key) {
			return false
		}
		// Without an earlier page, a client that its node has not reported cannot have been listed.
		// It may be on its way to another node.
		if _, isReported := l.reported[e.ID]; !isReported && (l.isFirstPage() || !l.rankedNodes[runNamed(e.Node)]) {
			l.insert(clientRow{key: key, entry: *e})
		}
		return true
	})
	if stoppedAt != "" {
		l.endAt(clientKey{unranked, stoppedAt})
	}
	return err
}

// scanStored passes the matching clients that are not connected to this node to visit, in the order
// of their IDs, until visit returns false. batch is the size of the first read. If the time runs
// out, scanStored returns the client ID after which to continue.
func (l *clientListing) scanStored(after string, batch int, limit time.Duration, visit func(*ClientEntry) bool) (string, error) {
	q := &store.ClientQuery{
		After: after, Prefix: l.prefix, Limit: batch, WithFilters: l.Subscription != "",
		Deadline: cmp.Or(l.deadline, time.Now().Add(limit)),
	}
	var e ClientEntry
	for {
		found, next, err := l.a.opts.Store.Clients(q)
		if err != nil {
			return "", storeError(err)
		}
		l.examined += len(found)
		for i := range found {
			if l.connected[found[i].Client] || !strings.Contains(found[i].Client, l.substring) {
				continue
			}
			e = l.a.storedEntry(&found[i])
			if l.matchesStored(&e, &found[i]) && !visit(&e) {
				return "", nil
			}
		}
		if next == "" || time.Now().After(q.Deadline) {
			return next, nil
		}
		q.After, q.Limit = next, MaxPageSize
	}
}

// page drops the rows beyond the end of the page, and formats the others.
func (l *clientListing) page() *ClientPage {
	p := &ClientPage{Clients: []ClientEntry{}}
	if len(l.rows) > l.limit {
		l.endAt(l.rows[l.limit-1].key)
	}
	if l.end != nil {
		l.rows = slices.DeleteFunc(l.rows, func(r clientRow) bool { return r.key.compare(*l.end) > 0 })
		p.Next = clientCursor{*l.end, l.after.unrankedNodes}.encode(l.order)
	}

	conditionOf := l.a.bridgeConditions()
	for _, r := range l.rows {
		r.entry.Bridge = cmp.Or(r.entry.Bridge, conditionOf(r.entry.ID))
		if r.state != nil {
			r.entry.Connection = connectionOf(r.state)
		}
		r.entry.Backlog = l.backlogs.sizeOf(r.entry.ID)
		p.Clients = append(p.Clients, r.entry)
	}
	return p
}

func (a *Admin) storedEntry(k *store.ClientInfo) ClientEntry {
	e := ClientEntry{ID: k.Client, User: userOf(k.Principal), State: Offline}
	switch {
	case k.ConnectedElsewhere:
		e.State = Elsewhere
		if k.Node != 0 {
			e.Node = PeerName(k.Node)
		}
	case k.ExpiresAt != 0:
		e.Expires = new(a.clock().ToWall(k.ExpiresAt))
	}
	return e
}

// userOf returns the user of a stored session. An imported session may have a placeholder instead.
func userOf(principal string) string {
	if principal == store.AnyUser || principal == store.Importing {
		return ""
	}
	return principal
}

func subscriptionsOf(s *store.Session) (all []store.Subscription) {
	for sub := range s.Filters() {
		all = append(all, *sub)
	}
	return all
}

// PeerName returns the name under which operators see another node.
func PeerName(id uint64) string { return strconv.FormatUint(id, 16) }

// runNamed returns the store.RunOf for a result of PeerName, or 0 for any other text. Nodes must be
// compared by it, because one node can have different IDs in the queues of the session log.
func runNamed(name string) uint64 {
	id, err := strconv.ParseUint(name, 16, 64)
	if err != nil {
		return 0
	}
	return store.RunOf(id)
}
