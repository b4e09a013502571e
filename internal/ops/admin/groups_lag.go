package admin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/share"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A group's members and lag come from the store, so every node knows them without asking another.
// Requests and the periodic sample share one count for each group, which continues where it
// stopped. The metrics and the problem only read the last sample.

const (
	maxSampledGroups = 10_000 // the first ones by name
	maxCountedGroups = maxSampledGroups + 2*MaxPageSize

	// groupCountTime limits the counting of one request or sample. The groups take turns of
	// groupTurnTime, so that a large backlog does not keep the others from being counted.
	groupCountTime = 3 * time.Second
	groupTurnTime  = 250 * time.Millisecond
	// groupCountLifetime is how long a count is kept after its last use.
	groupCountLifetime = time.Minute
)

// groupMonitor measures the shared subscription groups. It is safe for concurrent use.
type groupMonitor struct {
	opts       *Options
	running    context.Context
	stop       context.CancelFunc
	isSampling atomic.Bool
	last       atomic.Pointer[groupSample]

	mu     sync.Mutex
	counts map[string]*groupCount
}

// groupCount is the count of one group's backlog.
type groupCount struct {
	name    string
	turn    chan struct{} // a lock for backlog, whose wait can be canceled
	backlog share.Backlog

	// guarded by groupMonitor.mu
	lag       share.Lag
	used      time.Time
	attempted time.Time // when the last count began
	completed time.Time // when the last count began, if it was complete
}

// groupReading describes a group at one moment.
type groupReading struct {
	name       string
	connected  int
	isOrdered  bool
	progress   int64       // changes when a cursor moves
	count      *groupCount // nil if the lag is not counted
	lag        share.Lag
	isComplete bool

	// The remaining fields are set only in a sample. The numbers are store times, or 0.
	sampledAt    int64
	servedAt     int64     // of the sample that preceded the last progress
	growingSince time.Time // zero if there is a member, or no message is newer than servedAt
}

// groupSample is immutable.
type groupSample struct {
	byName     map[string]*groupReading
	unattended []*groupReading // the groups that have the problem, the largest lag first
	exported   []metrics.Group
}

func newGroupMonitor(o *Options) *groupMonitor {
	m := &groupMonitor{opts: o, counts: map[string]*groupCount{}}
	m.running, m.stop = context.WithCancel(context.Background())
	m.last.Store(new(groupSample))
	o.Problems.AddSource(health.Clients, m.problems)
	return m
}

// describe adds what the store knows to the groups. If the nodes have all answered, their numbers
// of members are more recent than the stored ones.
func (m *groupMonitor) describe(ctx context.Context, all []Group, coversAllNodes bool) error {
	names := make([]string, len(all))
	for i := range all {
		names[i] = all[i].Name
	}
	readings, err := m.read(ctx, names, func(*groupReading) bool { return true })
	for i, r := range readings {
		g := &all[i]
		g.ID, g.Lag, g.LagIncomplete, g.Ordered = groupID(g.Name), r.lag.Messages, !r.isComplete, g.Ordered || r.isOrdered
		if !coversAllNodes {
			g.Connected = max(g.Connected, r.connected)
		}
	}
	return err
}

func groupID(name string) string {
	sum := sha256.Sum256([]byte(name))
	return hex.EncodeToString(sum[:8])
}

// read returns a reading for each name, with the lag if wantsLag says so.
func (m *groupMonitor) read(ctx context.Context, names []string, wantsLag func(*groupReading) bool) ([]*groupReading, error) {
	began, all := time.Now(), make([]*groupReading, len(names))
	var counts []*groupCount
	for i, name := range names {
		whole, err := m.opts.Sessions.SharedGroups().Progress(name)
		if err != nil {
			return nil, err
		}
		r := &groupReading{name: name}
		if whole != nil {
			r.connected, r.isOrdered, r.progress = whole.Members, whole.Order.Active, sumOfCursors(whole)
		}
		all[i] = r
		if wantsLag(r) {
			r.count = m.countOf(name, began)
			counts = append(counts, r.count)
		}
	}

	// A request to an unresponsive RocketMQ broker cannot be canceled, so it must not be made here.
	ctx, cancel := context.WithTimeout(ctx, groupCountTime)
	defer cancel()
	defer context.AfterFunc(m.running, cancel)()
	go func() {
		defer cancel()
		m.countAll(ctx, counts)
	}()
	<-ctx.Done()

	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range all {
		if r.count != nil {
			r.lag, r.isComplete = r.count.lag, !r.count.completed.Before(began)
		}
	}
	return all, nil
}

func sumOfCursors(whole *store.Share) (sum int64) {
	for u, byOffset := range whole.At {
		for _, at := range slices.Concat(byOffset, whole.Order.ByTopic.Of(u)) {
			sum += at.Offset
		}
	}
	return sum
}

func (m *groupMonitor) countOf(name string, now time.Time) *groupCount {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.counts[name]
	if c == nil {
		c = &groupCount{name: name, turn: make(chan struct{}, 1)}
		if len(m.counts) < maxCountedGroups {
			m.counts[name] = c
		}
	}
	c.used = now
	return c
}

// countAll begins with the groups that have waited longest for a turn.
func (m *groupMonitor) countAll(ctx context.Context, counts []*groupCount) {
	m.mu.Lock()
	slices.SortStableFunc(counts, func(a, b *groupCount) int { return a.attempted.Compare(b.attempted) })
	m.mu.Unlock()
	for ; len(counts) > 0 && ctx.Err() == nil; counts = counts[1:] {
		if m.takeTurn(ctx, counts[0]) {
			counts = append(counts, counts[0])
		}
	}
}

// takeTurn continues a count, and reports whether it has run out of time.
func (m *groupMonitor) takeTurn(ctx context.Context, c *groupCount) (again bool) {
	ctx, cancel := context.WithTimeout(ctx, groupTurnTime)
	defer cancel()
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return true
	}

	began := time.Now()
	lag, err := m.opts.Sessions.SharedGroups().Count(ctx, c.name, &c.backlog)
	m.mu.Lock()
	defer m.mu.Unlock()
	c.lag, c.attempted, c.completed = lag, began, time.Time{}
	if err == nil {
		c.completed = began
	}
	return errors.Is(err, context.DeadlineExceeded) && ctx.Err() != nil
}

// RecordGroups updates the metrics and the problem of the groups in the background. It must be
// called every RecordInterval.
func (c *Cluster) RecordGroups(now time.Time) {
	if m := c.groups; m.running.Err() == nil && m.isSampling.CompareAndSwap(false, true) {
		go func() {
			defer m.isSampling.Store(false)
			m.sample(now)
		}()
	}
}

// GroupStats returns the groups that have metrics, as of the last call to RecordGroups.
func (c *Cluster) GroupStats() []metrics.Group { return c.groups.last.Load().exported }

func (m *groupMonitor) sample(now time.Time) {
	m.mu.Lock()
	maps.DeleteFunc(m.counts, func(_ string, c *groupCount) bool { return now.Sub(c.used) > groupCountLifetime })
	m.mu.Unlock()

	names, err := m.names()
	if err != nil { // the store's failure is a problem of its own
		return
	}
	// A group whose members are all on other nodes is left to those nodes. Otherwise every node
	// would consume the topics of every group.
	groups, storeTime := m.opts.Sessions.SharedGroups(), m.opts.Sessions.Now().UnixMilli()
	all, err := m.read(m.running, names, func(r *groupReading) bool { return r.connected == 0 || groups.Exists(r.name) })
	if err != nil {
		return
	}

	slices.SortStableFunc(all, compareNeeds)
	before, next := m.last.Load(), &groupSample{byName: make(map[string]*groupReading, len(all)), exported: exportGroups(all)}
	for _, r := range all {
		next.byName[r.name] = r
		r.follow(cmp.Or(before.byName[r.name], new(groupReading)), now, storeTime)
		// The time is rounded, because the samples are not exactly RecordInterval apart.
		if !r.growingSince.IsZero() && now.Sub(r.growingSince).Round(RecordInterval) >= trendTime {
			next.unattended = append(next.unattended, r)
		}
	}
	m.last.Store(next)
}

// names returns the groups of this node, and those that have a member with a persistent session.
func (m *groupMonitor) names() ([]string, error) {
	names := m.opts.Sessions.GroupNames()
	if m.opts.Cluster != nil {
		stored, err := m.opts.Store.Groups()
		if err != nil {
			return nil, err
		}
		for i := range stored {
			names = append(names, stored[i].Filter)
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	return names[:min(len(names), maxSampledGroups)], nil
}

// follow continues the history of the previous sample. Growth counts from the group's last progress
// and not from its last disconnect, because a crashed member looks connected for a while.
func (r *groupReading) follow(before *groupReading, now time.Time, storeTime int64) {
	r.sampledAt, r.servedAt, r.growingSince = storeTime, before.servedAt, before.growingSince
	if r.progress != before.progress { // a member may also have come and gone between the samples
		r.servedAt, r.growingSince = before.sampledAt, time.Time{}
	}
	if r.connected > 0 || r.lag.Newest <= r.servedAt {
		r.growingSince = time.Time{}
	} else if r.growingSince.IsZero() {
		r.growingSince = now
	}
}

// compareNeeds puts the backlogs without a connected member first, and then the largest ones.
func compareNeeds(a, b *groupReading) int {
	rank := func(r *groupReading) int {
		if r.connected == 0 && r.lag.Messages > 0 {
			return 0
		}
		return 1
	}
	return cmp.Or(rank(a)-rank(b), cmp.Compare(b.lag.Messages, a.lag.Messages))
}

func exportGroups(all []*groupReading) (exported []metrics.Group) {
	for _, r := range all[:min(len(all), metrics.MaxGroups)] {
		shareName, _, _, _ := topic.ParseShare(r.name) // SUBSCRIBE has validated it
		g := metrics.Group{ShareName: cloneTruncated(shareName), ID: groupID(r.name), Connected: int64(r.connected), Lag: r.lag.Messages}
		if !r.isComplete && g.Lag == 0 { // nothing is known
			g.Lag = -1
		}
		// Two series with the same labels would fail the whole scrape.
		if !slices.ContainsFunc(exported, func(other metrics.Group) bool { return other.ID == g.ID }) {
			exported = append(exported, g)
		}
	}
	return exported
}

// problems reports the groups whose backlog has grown without a connected member.
func (m *groupMonitor) problems() (all []Problem) {
	unattended := m.last.Load().unattended
	for i, r := range unattended {
		if len(all) == maxNamed {
			all[maxNamed-1].Text += andOthers(len(unattended)-i+1, "group")
			break
		}
		// The problem ends as soon as a member connects or the group ends.
		if isIdle, err := m.opts.Sessions.SharedGroups().IsIdle(r.name); !isIdle && err == nil {
			continue
		}

		size := plural(r.lag.Messages, "message")
		if !r.isComplete {
			size = "at least " + size
		}
		text := fmt.Sprintf("group %q has no connected member, and its backlog has grown to %s", truncate(r.name), size)
		all = append(all, health.GroupUnattended.New(text).About(health.GroupSubject, cloneTruncated(r.name)))
	}
	return all
}
