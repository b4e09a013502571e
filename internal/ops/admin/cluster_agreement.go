package admin

import (
	"cmp"
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/agreement"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers"
)

const (
	// rolloutStep is how long a rollout may take to replace one node, apart from its drainTime.
	rolloutStep = 5 * time.Minute
	// compareInterval is the longest time between two comparisons. No node announces its death.
	compareInterval = time.Second
)

// SharedSettings holds what a node compares with the other nodes.
type SharedSettings struct {
	agreement.Settings
	Required  []string      // the keys that no other node may lack; they never change
	DrainTime time.Duration // is not compared, but lengthens each step of a rollout
}

var opSharedSettings = remote[struct{}, agreement.Settings]{
	name: "sharedSettings", right: operator.View,
	run: func(a *Admin, _ context.Context, _ struct{}) (agreement.Settings, error) {
		return a.opts.Cluster.SharedSettings().Settings, nil
	},
}

// comparer follows the settings of all nodes. They announce only a digest, so it fetches the values
// behind each digest that it does not know. While the nodes agree, it sends nothing.
type comparer struct {
	cluster    *Cluster
	wake       chan struct{}
	cancel     context.CancelFunc
	running    sync.WaitGroup
	latest     atomic.Pointer[Comparison]
	principals atomic.Pointer[[]string] // of the other nodes

	// Only the goroutine of run uses these fields.
	tracker agreement.Tracker
	known   map[uint64]agreement.Settings // the last known ones of each current member
	retryAt time.Time                     // after a failed request
}

// SettingsChanged announces a new result of ClusterOptions.SharedSettings. It does not block.
func (c *Cluster) SettingsChanged() {
	if !c.IsStandalone() {
		c.exchange.Announce()
		c.comparer.hurry()
	}
}

// Principals returns some of those who can log in on the other live nodes, and may repeat them. The
// result must not be modified.
func (c *Cluster) Principals() []string {
	if names := c.comparer.principals.Load(); names != nil {
		return *names
	}
	return nil
}

// start must be called before the exchange starts, because announcements call hurry.
func (p *comparer) start(c *Cluster) {
	// No operator is behind these requests, so they have the lowest role.
	ctx, cancel := context.WithCancel(operator.WithCaller(context.Background(), operator.Caller{Role: operator.Viewer}))
	p.cluster, p.wake, p.cancel = c, make(chan struct{}, 1), cancel
	c.local.opts.Problems.AddSource(health.Configuration, func() []health.Problem { return c.Comparison().problems() })
	p.running.Go(func() { p.run(ctx) })
}

func (p *comparer) close() {
	p.cancel()
	p.running.Wait()
}

func (p *comparer) hurry() { syncutil.Wake(p.wake) }

func (p *comparer) run(ctx context.Context) {
	for ctx.Err() == nil {
		own, members := p.cluster.local.opts.Cluster.SharedSettings(), p.cluster.members()
		p.learn(ctx, own.Settings, members)
		p.compare(members, rolloutStep+own.DrainTime)

		select {
		case <-ctx.Done():
		case <-p.wake:
		case <-time.After(compareInterval):
		}
	}
}

// learn updates p.known. A node keeps its previous values until its new ones have arrived, so that
// a failed request does not seem to end a difference.
func (p *comparer) learn(ctx context.Context, own agreement.Settings, members []member) {
	byDigest := map[string]agreement.Settings{own.Digest: own}
	for _, s := range p.known {
		byDigest[s.Digest] = s
	}
	if !time.Now().Before(p.retryAt) {
		p.fetchUnknown(ctx, members, byDigest)
	}

	known := make(map[uint64]agreement.Settings, len(members))
	var principals []string
	for _, m := range members {
		current, found := byDigest[m.settings]
		previous, wasKnown := p.known[m.id]
		switch {
		case m.self:
			known[m.id] = own
		case !m.announcesSettings():
		case found:
			known[m.id] = current
		case wasKnown:
			known[m.id] = previous
		}
		if !m.self {
			principals = append(principals, known[m.id].Principals...)
		}
	}
	p.known = known
	p.principals.Store(&principals)
}

func (m member) announcesSettings() bool { return !m.self && m.unreachable == "" && m.settings != "" }

// fetchUnknown asks one node for each digest that byDigest lacks. It chooses the node at random, so
// that one that never answers does not hide the others.
func (p *comparer) fetchUnknown(ctx context.Context, members []member, byDigest map[string]agreement.Settings) {
	holders := map[string][]member{}
	for _, m := range members {
		if _, found := byDigest[m.settings]; !found && m.announcesSettings() {
			holders[m.settings] = append(holders[m.settings], m)
		}
	}

	var chosen []member
	for _, nodes := range holders {
		chosen = append(chosen, nodes[rand.IntN(len(nodes))])
	}
	for _, a := range opSharedSettings.ask(ctx, p.cluster, chosen, struct{}{}) {
		if a.err != nil {
			p.retryAt = time.Now().Add(peers.Interval)
			continue
		}
		// The answer may be newer than the announcement.
		byDigest[a.value.Digest] = a.value.Require(p.cluster.local.opts.Cluster.SharedSettings().Required)
	}
}

// compare publishes and logs the differences in p.known.
func (p *comparer) compare(members []member, grace time.Duration) {
	var nodes []agreement.Node
	var covered []NodeRef
	var missing []MissingNode
	for _, m := range members {
		s, known := p.known[m.id]
		if known {
			nodes = append(nodes, agreement.Node{ID: m.ID, Name: m.Name, Settings: s})
		}
		if known && (m.self || s.Digest == m.settings) {
			covered = append(covered, m.NodeRef)
			continue
		}
		reason := cmp.Or(m.unreachable, "it has not sent its current settings")
		missing = append(missing, MissingNode{NodeRef: m.NodeRef, Reason: reason, Console: m.console})
	}

	result := p.tracker.Compare(time.Now(), grace, nodes)
	next := &Comparison{Differences: []Difference{}, Omitted: result.Omitted, Coverage: *newCoverage(len(members), covered, missing)}
	log := p.cluster.local.opts.Log
	for _, found := range result.Differences {
		d := describeDifference(found)
		next.Differences = append(next.Differences, d)
		if found.IsNew {
			log.Warn("a setting differs between the nodes", "key", d.Key, "values", d.Summary(), "hint", health.SettingsDiffer.Hint)
		}
	}
	for _, key := range result.Ended {
		log.Info("a setting no longer differs between the compared nodes", "key", agreement.KeyName(key), "nodes", someLabels(covered))
	}
	p.latest.Store(next)
}
