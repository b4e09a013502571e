package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// ClusterTotals adds up the figures of the nodes. Sessions and retained messages are not among
// them, because each node already counts these for the whole cluster.
type ClusterTotals struct {
	Nodes     int `json:"nodes" doc:"The nodes that are not dead, including this one."`
	Unhealthy int `json:"unhealthy" doc:"How many of them are known to have a problem."`
	Dead      int `json:"dead" doc:"The nodes that this node saw die within the last hour."`
	Load
	Omitted []MissingNode `json:"omitted,omitempty" doc:"The nodes whose figures are unknown or stale, and are not in the totals."`
	Error   string        `json:"error,omitempty" doc:"Why this node's knowledge of the other nodes may be out of date."`

	Comparison *Comparison `json:"comparison,omitempty" doc:"The settings on which the nodes differ."`
}

// Summary counts the nodes, as in "3 nodes, 1 with problems".
func (t *ClusterTotals) Summary() string {
	text := plural(t.Nodes, "node")
	if t.Unhealthy > 0 {
		text += fmt.Sprintf(", %d with problems", t.Unhealthy)
	}
	if t.Dead > 0 {
		text += fmt.Sprintf(", and %d dead", t.Dead)
	}
	return text
}

// OmittedLabels names the nodes that are not in the totals.
func (t *ClusterTotals) OmittedLabels() string {
	var all []string
	for _, n := range t.Omitted {
		all = append(all, n.Label())
	}
	return strings.Join(all, ", ")
}

// Overview returns this node's state with the totals, and the nodes from which they were computed.
// This node comes first, and the dead nodes last. It asks no other node.
func (c *Cluster) Overview() (Overview, []Node) {
	o := c.local.localOverview()
	if c.IsStandalone() {
		return o, c.Nodes()
	}

	others, current := c.refreshRoster()
	now, channelErr := time.Now(), c.channelErr()
	nodes := []Node{{Name: o.Node, ID: c.self().ID, NodeName: o.Node, Self: true, State: NodeRunning, NodeReport: c.report(&o)}}
	nodes[0].Comparison = c.Comparison()
	o.Drain = nodes[0].Drain
	if nodes[0].isImpaired() {
		nodes[0].State = NodeImpaired
	} else if o.Drain != nil {
		nodes[0].State = NodeDraining
	}
	for i := range others {
		nodes = append(nodes, others[i].describe(channelErr, now))
	}

	o.Cluster = TotalsOf(nodes)
	switch {
	case channelErr != nil:
		o.Cluster.Error = "this node cannot hear or ask the other nodes: " + channelErr.Error()
	case !current && len(others) > 0:
		o.Cluster.Error = "this node is behind in the session log, so the list of nodes may be out of date"
	}
	nodes[0].Reason = o.Cluster.Error
	return o, nodes
}

// Nodes returns the nodes of Overview.
func (c *Cluster) Nodes() []Node {
	if c.IsStandalone() {
		return []Node{{Name: c.local.opts.Node, Self: true}}
	}
	_, nodes := c.Overview()
	return nodes
}

func (e *rosterEntry) describe(channelErr error, now time.Time) Node {
	ref := e.ref(now)
	n := Node{
		Name: ref.ID, ID: ref.ID, NodeName: ref.Name, State: e.state(now), Reason: e.obstacle(channelErr, now),
		NodeReport: e.status.NodeReport,
	}
	n.Problems = slices.Clone(n.Problems)
	if !e.record.Seen.IsZero() {
		n.Seen = &e.record.Seen
	}
	if !e.heardAt.IsZero() {
		n.Announced, n.Stale = &e.heardAt, !e.isAnnouncing(now)
	}
	if n.Stale {
		n.Health, n.Drain = "", nil
	}
	return n
}

// TotalsOf adds up the result of Cluster.Nodes.
func TotalsOf(nodes []Node) *ClusterTotals {
	t := &ClusterTotals{}
	for i := range nodes {
		t.Comparison = cmp.Or(t.Comparison, nodes[i].Comparison)
		switch n := &nodes[i]; {
		case n.State == NodeDead:
			t.Dead++
		case n.Stale || n.Load == nil:
			reason := cmp.Or(n.Reason, "it has not announced its figures yet")
			t.Omitted = append(t.Omitted, MissingNode{NodeRef: n.Ref(), Reason: reason, Console: n.ReachableConsole()})
		default:
			t.add(n.Load)
			if len(n.Problems) > 0 {
				t.Unhealthy++
			}
		}
	}
	t.Nodes = len(nodes) - t.Dead
	return t
}

func (l *Load) add(other *Load) {
	l.Clients += other.Clients
	l.Consumers += other.Consumers
	l.ConsumerLag = max(l.ConsumerLag, other.ConsumerLag)
	l.Subscriptions += other.Subscriptions
	l.Behind += other.Behind
	l.Unacknowledged += other.Unacknowledged
	l.Lag, l.Rates.Seconds = max(l.Lag, other.Lag), max(l.Rates.Seconds, other.Rates.Seconds)

	sums := l.Rates.perSecond()
	for i, rate := range other.Rates.perSecond() {
		*sums[i] += *rate
	}
}

func (r *Rates) perSecond() []*float64 {
	return []*float64{&r.Received, &r.Sent, &r.ReceivedBytes, &r.SentBytes, &r.Connects, &r.Refused, &r.PublishesRefused, &r.Dropped}
}
