package session

import (
	"cmp"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// cluster simulates several nodes. They share one embedded store for messages, and an in-memory
// session log that all of them read.
type cluster struct {
	t     *testing.T
	store store.Store
	nodes []*process

	ordered []string      // Options.OrderedGroups of the next node
	grace   time.Duration // willGrace of the next node; if 0, only a shutdown gives clusterGrace
	// tickEvery replaces tickInterval, for tests that let many seconds pass. It must be set before
	// the first node starts.
	tickEvery time.Duration
	// logAhead is how far the clock of the session log is ahead of the nodes. Likewise.
	logAhead time.Duration

	mu   sync.Mutex
	more sync.Cond
	log  [clusterQueues][]sessionlog.Entry
}

const (
	clusterQueues = 3
	clusterGrace  = 500 * time.Millisecond // Options.WillGrace
)

// process is one node of a cluster. It also serves as the store of its Manager.
type process struct {
	store.Store
	*broker
	cluster *cluster
	log     *sessionlog.Core
	events  store.Events
	tasks   sync.WaitGroup

	paused bool // the node's records are lost and it reads none; guarded by cluster.mu

	mu   sync.Mutex
	dead bool // the node no longer reads or writes the session log
}

func newCluster(t *testing.T, processes int) *cluster {
	t.Helper()
	testutil.RequireFakeClock(t)
	c := &cluster{t: t, tickEvery: tickInterval}
	c.more.L = &c.mu
	st, err := local.Open(local.Options{Dir: "data", FS: vfs.NewMem(), DiskReserve: -1, RetentionTime: -1})
	if err != nil {
		t.Fatal(err)
	}
	c.store = newManyQueues(st)
	t.Cleanup(func() {
		for _, p := range c.nodes {
			p.kill()
		}
		if err := st.Close(); err != nil {
			t.Error(err)
		}
	})
	c.store.Start(store.Events{Records: c.deliver})
	for range processes {
		c.start()
	}
	return c
}

func (c *cluster) deliver(batch []store.Record) {
	for _, p := range c.nodes {
		p.events.Records(batch)
	}
}

// start adds a node. All nodes must be started before the first message is published.
func (c *cluster) start() {
	c.t.Helper()
	p := &process{Store: c.store, cluster: c}
	var err error
	p.log, err = sessionlog.Open(sessionlog.Options{
		Dir: "view", FS: vfs.NewMem(), Queues: clusterQueues, Log: recordsOf{p}, Clock: time.Now,
		Timers: sessionlog.Timers{HeartbeatInterval: 200 * time.Millisecond, FenceAfter: 2 * time.Second, WillGrace: c.grace},
		Taken:  func(client string) { p.events.OwnerChanged(client) },
		Shared: func(filter string) { p.events.GroupChanged(filter) },
	})
	if err != nil {
		c.t.Fatal(err)
	}
	p.broker = &broker{t: c.t, clock: newClock(), auth: everybody{}}
	p.m, err = New(Options{
		Store: p, Router: router.New(), Auth: everybody{}, Log: slog.New(slog.DiscardHandler),
		Limits:       Limits{ProgressInterval: c.tickEvery},
		Capabilities: Capabilities{Will: true}, WillGrace: cmp.Or(c.grace, clusterGrace), OrderedGroups: c.ordered,
	})
	if err != nil {
		c.t.Fatal(err)
	}
	c.nodes = append(c.nodes, p)
	for q := range clusterQueues {
		if err := p.log.Begin(q); err != nil {
			c.t.Fatal(err)
		}
		p.tasks.Go(func() { p.read(q) })
	}
	p.tasks.Go(p.tick)
}

// kill stops a node without notifying the others.
func (p *process) kill() {
	p.mu.Lock()
	was := p.dead
	p.dead = true
	p.mu.Unlock()
	if was {
		return
	}
	p.cluster.mu.Lock()
	p.cluster.more.Broadcast()
	p.cluster.mu.Unlock()
	p.tasks.Wait()
	if err := p.log.Close(); err != nil {
		p.t.Error(err)
	}
	p.m.Disconnect(p.t.Context(), 0)
	p.open.Wait()
	if err := p.m.Close(p.t.Context()); err != nil && p.t.Context().Err() == nil {
		p.t.Error(err)
	}
}

func (p *process) setPaused(paused bool) {
	p.cluster.mu.Lock()
	defer p.cluster.mu.Unlock()
	p.paused = paused
	p.cluster.more.Broadcast()
}

func (p *process) isDead() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.dead
}

// recordsOf is a node's writer for the session log.
type recordsOf struct{ p *process }

// Unavailable implements sessionlog.Log.
func (recordsOf) Unavailable(int) error { return nil }

// Append implements sessionlog.Log.
func (r recordsOf) Append(q int, record []byte) {
	p := r.p
	if p.isDead() {
		return
	}
	c := p.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.paused {
		return
	}
	stored := time.Now().Add(c.logAhead)
	c.log[q] = append(c.log[q], sessionlog.Entry{Offset: int64(len(c.log[q])), Time: stored.UnixMilli(), Data: record})
	c.more.Broadcast()
}

// read tails one queue of the session log until the node is killed.
func (p *process) read(q int) {
	c := p.cluster
	for next := 0; ; {
		c.mu.Lock()
		for (len(c.log[q]) == next || p.paused) && !p.isDead() {
			c.more.Wait()
		}
		entries := c.log[q][next:]
		c.mu.Unlock()
		if p.isDead() {
			return
		}
		next += len(entries)
		if err := p.log.Read(q, entries, int64(next), nil); err != nil {
			p.t.Error(err)
		}
	}
}

func (p *process) tick() {
	t := time.NewTicker(p.cluster.tickEvery / 2)
	defer t.Stop()
	for range t.C {
		if p.isDead() {
			return
		}
		p.log.Tick()
	}
}

// Start implements store.Store.
func (p *process) Start(e store.Events) { p.events = e }

// Clustered implements store.Store.
func (p *process) Clustered() bool { return true }

// Share implements store.Store.
func (p *process) Share(filter string, seen int64) (*store.Share, error) {
	return p.log.Share(filter, seen)
}

// ShareEpoch implements store.Store.
func (p *process) ShareEpoch(filter string) (uint64, bool) { return p.log.ShareEpoch(filter) }

// Report implements store.Store.
func (p *process) Report(r *store.ShareReport, done store.Completion, token uint64) {
	p.log.Report(r, done, token)
}

// Change implements store.Store.
func (p *process) Change(c *store.Change, done store.Completion, token uint64) {
	p.log.Change(c, done, token)
}

// Append implements store.Store.
func (p *process) Append(m *store.Message, done store.Completion, token uint64) {
	if !m.Will {
		p.Store.Append(m, done, token)
		return
	}
	if m.Withdrawn {
		p.log.WillSent(m.Client, m.WillID, store.NewWaiter())
		done.Appended(token, store.Position{}, nil)
		return
	}
	before, _, ok, err := p.log.WillStatus(m.Client, m.WillID)
	if err != nil || !ok {
		done.Appended(token, store.Position{}, err)
		return
	}
	will, claim := *m, sessionlog.Claim{Since: before.Since + 1}
	p.log.ClaimWill(m.Client, m.WillID, before, claim, store.ErrorFunc(func(err error) {
		client, id := will.Client, will.WillID
		got, mine, ok, failed := p.log.WillStatus(client, id)
		err = errors.Join(err, failed)
		if err != nil || !ok || !mine || got != claim {
			done.Appended(token, store.Position{}, err)
			return
		}
		will.Client, will.Will, will.WillID = "", false, 0
		p.tasks.Go(func() {
			p.Store.Append(&will, nil, 0)
			p.log.WillSent(client, id, done)
		})
	}))
}

// PendingWills implements store.Store.
func (p *process) PendingWills(now time.Time, from string, max int) ([]store.PendingWill, string, error) {
	return p.log.PendingWills(now, from, max)
}

// EachWillDue implements store.Store.
func (p *process) EachWillDue(by time.Time, f func(string, int64)) error {
	return p.log.EachWillDue(by, f)
}

// HeldWill implements store.Store.
func (p *process) HeldWill(client string) (*store.HeldWill, error) { return p.log.HeldWill(client) }

// WithdrawHeldWill implements store.Store.
func (p *process) WithdrawHeldWill(client string, id uint64) (bool, error) {
	return p.log.WithdrawHeldWill(client, id)
}

// EarlierWills implements store.Store.
func (p *process) EarlierWills(client string) ([]store.PendingWill, error) {
	return p.log.EarlierWills(client)
}

// Connect implements store.Store.
func (p *process) Connect(c *store.Change) (*store.Session, error) {
	type answer struct {
		old *store.Session
		err error
	}
	done := make(chan answer, 1)
	p.log.Connect(c, func(old *store.Session, err error) { done <- answer{old, err} })
	a := <-done
	return a.old, a.err
}

// Announce implements store.Store.
func (p *process) Announce(client, principal string) { p.log.Announce(client, principal) }

// Gone implements store.Store.
func (p *process) Gone(client string) {
	p.log.Change(&store.Change{Kind: store.Remove, Client: client}, nil, 0)
}

// Load implements store.Store.
func (p *process) Load(client string) (*store.Session, error) { return p.log.Load(client) }

// Revision implements store.Store.
func (p *process) Revision(client string) (uint64, error) { return p.log.Revision(client) }

// Groups implements store.Store.
func (p *process) Groups() ([]store.Group, error) { return p.log.Groups() }

// GroupMembers implements store.Store.
func (p *process) GroupMembers(filter, after string, max int) ([]string, error) {
	return p.log.GroupMembers(filter, after, max)
}

// WholeShare implements store.Store.
func (p *process) WholeShare(filter string) (*store.Share, error) { return p.log.WholeShare(filter) }

// Expired implements store.Store.
func (p *process) Expired(now time.Time, max int) ([]string, error) { return p.log.Expired(now, max) }

// CountSessions implements store.Store.
func (p *process) CountSessions() int64 { return p.log.Sessions() }
