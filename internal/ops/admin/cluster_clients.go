package admin

import (
	"context"
	"slices"
	"strconv"
)

// minClientsPerNode lets a single node fill a page of the usual size, however many nodes there are.
const minClientsPerNode = 100

// Clients returns a page of the clients of all nodes, with at most one request to the others.
//
// Usually the store decides which clients are on the page, and their nodes only look up their
// connections. The nodes have to search if the filter or the order depends on the connections, or
// if the store is out of date.
func (c *Cluster) Clients(ctx context.Context, q *ClientQuery) (*ClientPage, error) {
	q = q.limitedBy(ctx)
	if c.IsStandalone() {
		return c.local.localClients(q)
	}
	l, err := c.local.newClientListing(q)
	if err != nil {
		return nil, err
	}

	var missing []MissingNode
	mayMissRotations := q.OldPassword && c.local.opts.Users.Refresh(ctx) != nil
	isStale := c.local.opts.Cluster != nil && !c.local.opts.Cluster.IsLogCurrent()
	mustSearch := isStale || l.nodesMatch() || l.nodesRank()
	if mustSearch {
		missing = l.searchNodes(ctx, q.After)
	}
	l.rankedNodes = map[uint64]bool{}
	for _, n := range l.others {
		l.rankedNodes[runNamed(n.ID)] = l.isRanking() && !slices.Contains(l.after.unrankedNodes, n.ID)
	}

	p, err := l.list()
	if err != nil {
		return nil, err
	}
	owners := c.ownersOf(p.Clients)
	if !mustSearch && !q.Brief && len(owners) > 0 {
		missing = l.lookUpConnections(ctx, owners)
		completed := l.page()
		p.Clients, p.Next = completed.Clients, completed.Next
	}

	c.nameNodes(p.Clients, owners)
	if mayMissRotations {
		p.TotalIs = Minimum
		p.Notes = append(p.Notes, "This node cannot read the list of users, so it may not know that a client's password is old.")
	}
	p.Coverage, p.Notes = c.coverageWithout(missing), append(p.Notes, l.describeGaps(missing)...)
	if q.State == "online" {
		p.Coverage = c.coverageOfOnline()
	}
	if len(missing) > 0 && (isStale || l.nodesMatch()) {
		p.TotalIs = Minimum
	}
	return p, nil
}

// nodesMatch reports whether there can be matches that only their own node finds.
func (l *clientListing) nodesMatch() bool { return !l.storeDecides(l.State == "persistent") }

// isRanking reports whether the order depends on the connections.
func (l *clientListing) isRanking() bool { return l.order != SortByID && l.order != ByBacklog }

// nodesRank reports whether the page begins among the ranked clients.
func (l *clientListing) nodesRank() bool { return l.isRanking() && l.after.rank != unranked }

// searchNodes asks the other nodes for their first matches after a cursor.
func (l *clientListing) searchNodes(ctx context.Context, after string) []MissingNode {
	if len(l.others) == 0 {
		return nil
	}

	// Every node reads every answer, so each sends only twice its share of a large page.
	limit := min(l.limit, max(minClientsPerNode, 2*l.limit/len(l.others)))
	missing := l.askNodes(ctx, l.others, connectionQuery{
		Search: l.Search, Persistent: l.State == "persistent", User: l.User, Address: l.Address, Listener: l.Listener,
		Subscription: l.Subscription, Sort: l.order, After: after, Limit: limit, OldCredentials: l.OldPassword, OnlyDevices: l.OnlyDevices,
	})
	for _, n := range missing {
		if l.nodesRank() && !slices.Contains(l.after.unrankedNodes, n.ID) {
			l.after.unrankedNodes = append(l.after.unrankedNodes, n.ID)
		}
	}
	return missing
}

// lookUpConnections completes the rows of other nodes' clients, which are in the order of IDs.
func (l *clientListing) lookUpConnections(ctx context.Context, owners []member) []MissingNode {
	var ids []string
	for _, r := range l.rows {
		if r.entry.State == Elsewhere {
			ids = append(ids, r.key.id)
		}
	}
	asked := firstThatFit(ids, maxAskedListBytes)
	if len(asked) < len(ids) {
		l.endAt(clientKey{unranked, asked[len(asked)-1]})
	}

	missing := l.askNodes(ctx, owners, connectionQuery{IDs: asked, Limit: len(asked)})
	for i, r := range l.rows {
		if reported, ok := l.reported[r.key.id]; ok {
			l.rows[i] = reported
		}
	}
	return missing
}

// askNodes fills in reported, and returns the nodes that did not answer.
func (l *clientListing) askNodes(ctx context.Context, nodes []member, q connectionQuery) []MissingNode {
	answers, coverage := cover(len(nodes), opConnections.ask(ctx, &l.a.cluster, nodes, q))
	l.reported = map[string]clientRow{}
	for _, a := range answers {
		l.unstored += a.value.Unstored
		for i, r := range a.value.Clients {
			key := clientKey{r.Rank, r.ID}
			if a.value.More && i == len(a.value.Clients)-1 {
				l.endAt(key)
			}
			// During a takeover, two nodes may report the same client.
			if other, ok := l.reported[r.ID]; ok && other.entry.Connection.Since.After(r.Connection.Since) {
				continue
			}
			l.reported[r.ID] = clientRow{key: key, entry: ClientEntry{
				ID: r.ID, User: r.User, State: Elsewhere, Node: a.node.ID, Connection: &r.Connection, Bridge: r.Bridge,
			}}
		}
	}
	return coverage.Missing
}

// ownersOf returns the other nodes that the clients are connected to.
func (c *Cluster) ownersOf(clients []ClientEntry) (owners []member) {
	seen := map[uint64]bool{}
	for _, e := range clients {
		if e.State != Elsewhere || seen[runNamed(e.Node)] {
			continue
		}
		seen[runNamed(e.Node)] = true
		if id, err := strconv.ParseUint(e.Node, 16, 64); err == nil {
			owners = append(owners, c.member(id))
		}
	}
	return owners
}

func (c *Cluster) nameNodes(clients []ClientEntry, owners []member) {
	self, byRun := c.self(), map[uint64]NodeRef{}
	for _, n := range owners {
		byRun[runNamed(n.ID)] = n.NodeRef
	}
	for i := range clients {
		e := &clients[i]
		node := byRun[runNamed(e.Node)]
		if e.State == Online {
			node = self.NodeRef
		}
		e.NodeID, e.NodeName = node.ID, node.Name
	}
}

// coverageWithout describes a result in which the store has answered for the nodes that were not
// asked.
func (c *Cluster) coverageWithout(missing []MissingNode) *NodeCoverage {
	var covered []NodeRef
	for _, n := range c.members() {
		if !slices.ContainsFunc(missing, func(m MissingNode) bool { return m.ID == n.ID }) {
			covered = append(covered, n.NodeRef)
		}
	}
	return newCoverage(len(covered)+len(missing), covered, missing)
}

// coverageOfOnline describes a list with the state online, which is easily mistaken for connected.
func (c *Cluster) coverageOfOnline() *NodeCoverage {
	self := c.self().NodeRef
	coverage := newCoverage(len(c.members()), []NodeRef{self}, nil)
	if !coverage.Complete {
		coverage.Note = `The state "online" covers only ` + self.Label() + `. Use the state "connected" for the clients of all nodes.`
	}
	return coverage
}

// describeGaps says what the missing answers mean for the list.
func (l *clientListing) describeGaps(missing []MissingNode) (notes []string) {
	var silent, unordered []NodeRef
	for _, n := range missing {
		silent = append(silent, n.NodeRef)
	}
	for _, n := range l.a.cluster.members() {
		if slices.Contains(l.after.unrankedNodes, n.ID) {
			unordered = append(unordered, n.NodeRef)
		}
	}

	switch {
	case l.isNodeGone:
		return []string{"No running node has the ID " + l.Node + "."}
	case len(silent) == 0:
	case l.OldPassword:
		return []string{"The clients of " + labels(silent) + " are not listed, and may still use an old password."}
	case !l.storeDecides(true):
		return []string{"The clients of " + labels(silent) + " are not listed, because their addresses and listeners are unknown."}
	case l.nodesMatch():
		notes = append(notes, "The clients of "+labels(silent)+" are listed only if they have a persistent session.")
	default:
		notes = append(notes, "The clients of "+labels(silent)+" are listed without their connections.")
	}
	if len(unordered) > 0 {
		notes = append(notes, "The clients of "+labels(unordered)+" could not be ranked, and follow in the order of their IDs.")
	}
	return notes
}
