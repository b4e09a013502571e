package sessionlog

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// world is a set of nodes and a model of their shared log. Appends take effect immediately unless a
// test delays them.
type world struct {
	t     *testing.T
	now   time.Time
	log   [][]Entry // by queue
	nodes []*node
	ids   uint64
	first int64 // first offset of the log; earlier records have been trimmed

	legacy    bool // nodes opened from now on behave like version 0.2
	maxRecord int  // unless 0, the log refuses larger records
	finalize  bool
	mayRefuse bool // ErrUpgrade stops the node instead of failing the test
	snapshots SnapshotLimits
}

const worldQueues = 3

// node is one process.
type node struct {
	w           *world
	c           *Core
	fs          *vfs.MemFS
	delaying    bool            // its appends are delayed until release is called
	delayed     []pendingAppend // the delayed appends
	paused      bool            // settle and tick skip this node, so it reads nothing
	oversized   []pendingAppend // refused appends, which the next read reports
	unavailable [worldQueues]error
	taken       []string
	shared      int // number of calls to Options.Shared
	closed      bool
	refusal     error // the ErrUpgrade that has stopped the node

	legacy  bool              // see legacy_harness_test.go
	is05    bool              // its heartbeats announce version 0.5
	reloads [worldQueues]bool // the node has jumped back in the queue to load a snapshot
}

func newWorld(t *testing.T, nodes int) *world {
	t.Helper()
	return startWorld(&world{t: t}, nodes)
}

func startWorld(w *world, nodes int) *world {
	w.t.Helper()
	w.now, w.log = time.UnixMilli(1_700_000_000_000), make([][]Entry, worldQueues)
	for range nodes {
		w.start(vfs.NewMem())
	}
	w.tick()
	return w
}

// start starts a node on the given disk and lets it read the whole log.
func (w *world) start(fs *vfs.MemFS) *node {
	w.t.Helper()
	n := w.open(fs)
	for w.read(n) {
	}
	for q := range worldQueues {
		check(w.t, n.c.Begin(q))
	}
	return n
}

// open opens a node on the given disk without reading the log.
func (w *world) open(fs *vfs.MemFS) *node {
	w.t.Helper()
	n := &node{w: w, fs: fs, legacy: w.legacy}
	c, err := Open(Options{
		Dir: "view", FS: fs, Queues: worldQueues, Log: n, Taken: func(client string) { n.taken = append(n.taken, client) },
		Now: func() time.Time { return w.now }, NewID: func() uint64 { w.ids++; return w.ids }, Logger: slog.New(slog.DiscardHandler),
		Finalize: w.finalize, Snapshots: w.snapshots, Shared: func(string) { n.shared++ },
	})
	if err != nil {
		w.t.Fatal(err)
	}
	n.c = c
	w.nodes = append(w.nodes, n)
	if n.legacy {
		c.skipAdmission()
	}
	for q := range worldQueues {
		if next, _ := c.Next(q); next < w.first {
			if err := c.Rebuild(q, w.first, true); err != nil {
				w.t.Fatal(err)
			}
		}
		if !n.legacy {
			check(w.t, c.Seek(q, int64(len(w.log[q]))))
		}
	}
	w.t.Cleanup(func() { n.stop(w.t) })
	return n
}

func (n *node) stop(t *testing.T) {
	t.Helper()
	if n.closed {
		return
	}
	n.closed = true
	if n.legacy {
		check(t, n.c.forgetSnapshots())
	}
	if err := n.c.Close(); err != nil {
		t.Error(err)
	}
}

// Append implements Log.
func (n *node) Append(q int, record []byte) {
	if n.closed {
		return
	}
	if n.legacy {
		record = asLegacyRecord(record)
		if record == nil {
			return
		}
	}
	if n.is05 {
		record = asRecordOf05(record)
	}
	if n.w.maxRecord > 0 && len(record) > n.w.maxRecord {
		n.oversized = append(n.oversized, pendingAppend{q, record})
		return
	}
	if n.delaying {
		n.delayed = append(n.delayed, pendingAppend{q, record})
		return
	}
	n.w.append(q, record)
}

// Unavailable implements Log.
func (n *node) Unavailable(q int) error { return n.unavailable[q] }

func (w *world) append(q int, record []byte) {
	w.log[q] = append(w.log[q], Entry{Offset: int64(len(w.log[q])), Time: w.now.UnixMilli(), Data: record})
}

// release appends the delayed records and stops delaying new ones.
func (n *node) release() {
	n.delaying = false
	for _, a := range n.delayed {
		n.w.append(a.q, a.record)
	}
	n.delayed = nil
}

// read lets a node read every queue to its end, and reports whether there was anything to read.
func (w *world) read(n *node) bool {
	w.t.Helper()
	more := len(n.oversized) > 0
	for ; len(n.oversized) > 0; n.oversized = n.oversized[1:] {
		check(w.t, n.c.TooLarge(n.oversized[0].q, n.oversized[0].record))
	}
	for q := range worldQueues {
		next, _ := n.c.Next(q)
		if next == int64(len(w.log[q])) {
			continue
		}
		more = true
		entries, end, wasAtEnd := w.log[q][next:], int64(len(w.log[q])), n.c.queues[q].atEnd
		if n.legacy {
			entries = asLegacyEntries(entries)
		}
		err := n.c.Read(q, entries, end, nil)
		if w.mayRefuse && errors.Is(err, ErrUpgrade) {
			n.refusal = err
			n.c.Leave()
			n.stop(w.t)
			return true
		}
		check(w.t, err)
		n.reloads[q] = n.reloads[q] || (wasAtEnd && !n.c.queues[q].atEnd)
		next, _ = n.c.Next(q)
		if n.reloads[q] && next == end {
			n.reloads[q] = false
			check(w.t, n.c.Begin(q))
		}
	}
	return more
}

// settle lets all nodes read until no new records appear.
func (w *world) settle() {
	w.t.Helper()
	for more := true; more; {
		more = false
		for _, n := range w.nodes {
			if !n.closed && !n.paused {
				more = w.read(n) || more
			}
		}
	}
}

// pass moves the clock without a tick.
func (w *world) pass(d time.Duration) { w.now = w.now.Add(d) }

// tick advances the clock by one heartbeat interval, ticks all nodes and settles.
func (w *world) tick() {
	w.t.Helper()
	w.now = w.now.Add(time.Second)
	for _, n := range w.nodes {
		if !n.closed && !n.paused {
			n.c.Tick()
		}
	}
	w.settle()
}

// connectResult captures the result of a Connect call.
type connectResult struct {
	done bool
	old  *store.Session
	err  error
}

func (n *node) connect(client string, change store.Change) *connectResult {
	a := new(connectResult)
	change.Kind, change.Client = store.Connect, client
	if change.Principal == "" {
		change.Principal = "p"
	}
	n.c.Connect(&change, func(old *store.Session, err error) {
		if a.done {
			n.w.t.Errorf("Connect for client %s completed twice", client)
		}
		*a = connectResult{true, old, err}
	})
	return a
}

// change submits a change and returns the value that will receive its result.
func (n *node) change(c store.Change) *changeResult {
	o := new(changeResult)
	n.c.Change(&c, o, 0)
	return o
}

// changeResult captures the result of a change.
type changeResult struct {
	done bool
	err  error
}

// Appended implements store.Completion.
func (o *changeResult) Appended(_ uint64, _ store.Position, err error) {
	if o.done {
		panic("completion called twice")
	}
	*o = changeResult{true, err}
}

func (o *changeResult) mustSucceed(t *testing.T) {
	t.Helper()
	if !o.done || o.err != nil {
		t.Fatalf("change: done %v, error %v; want success", o.done, o.err)
	}
}

func (o *changeResult) mustFail(t *testing.T, err error) {
	t.Helper()
	if !o.done || !errors.Is(o.err, err) {
		t.Fatalf("change: done %v, error %v; want %v", o.done, o.err, err)
	}
}

// mustConnect connects a client that no other node owns, and returns its previous session.
func (w *world) mustConnect(n *node, client string) *store.Session {
	w.t.Helper()
	a := n.connect(client, store.Change{Expiry: 1000})
	w.settle()
	if !a.done || a.err != nil {
		w.t.Fatalf("connect %s: done %v, error %v", client, a.done, a.err)
	}
	return a.old
}

func subscribe(client, filter string) store.Change {
	return store.Change{Kind: store.Subscribe, Client: client, Subscription: store.Subscription{Filter: filter, QoS: 1}}
}

func detach(client string, offset int64) store.Change {
	at := []store.Position{{Queue: 7, Offset: offset}}
	return store.Change{Kind: store.Detach, Client: client, Expiry: 1000, ExpiresAt: 1 << 50, Cursor: at, SentUpTo: at}
}

// olderThan returns retention cutoffs for SetRetention, which mark all records older than
// d as about to be trimmed.
func (c *Core) olderThan(d time.Duration) []view.RefreshCutoff {
	return slices.Repeat([]view.RefreshCutoff{{Before: c.opts.Now().Add(-d).UnixMilli()}}, len(c.queues))
}

// mustAgree fails the test if the running nodes differ in their head or session for client.
func (w *world) mustAgree(client string) {
	w.t.Helper()
	var first string
	for i, n := range w.nodes {
		if n.closed || n.paused {
			continue
		}
		h, err := n.c.headOf(client)
		if err != nil {
			w.t.Fatal(err)
		}
		s, err := n.c.Load(client)
		if err != nil {
			w.t.Fatal(err)
		}
		var will *store.Will
		if s != nil {
			will, s.Will = s.Will, nil
		}
		state := fmt.Sprintf("%+v %+v", h, s)
		if will != nil {
			state += fmt.Sprintf(" %+v", *will)
		}
		if first == "" {
			first = state
		}
		if state != first {
			w.t.Fatalf("node %d has a different state for %s:\n%s\nthe first node has:\n%s", i, client, state, first)
		}
	}
}

// dropAll trims all records from the log.
func (w *world) dropAll() {
	n := 0
	for q := range w.log {
		n = max(n, len(w.log[q]))
	}
	n++
	for q := range w.log { // pad the queues so that they all start at the same offset
		w.log[q] = make([]Entry, n)
	}
	w.first = int64(n)
}

// skip advances n to the new start of the log, as if it had read the trimmed records.
func (w *world) skip(n *node) {
	w.t.Helper()
	for q := range worldQueues {
		if err := n.c.Read(q, nil, w.first, nil); err != nil {
			w.t.Fatal(err)
		}
	}
}

// rewriteKeys appends a state record for every key that the node is responsible for, as the
// versions up to 0.3 do before the log is trimmed.
func (c *Core) rewriteKeys() error {
	return kv.Each(c.db, []byte{keyHead}, func(dbKey, value []byte) error {
		var h head
		key := string(dbKey[1:])
		if err := h.decode(value); err != nil || h.tombstone || h.prevOwner != 0 || !c.queues.of(key).isResponsible(key, &h) {
			return err
		}
		q := c.queueOf(key)
		body, err := stateOf(c.db, q, key, &h)
		c.seq++
		r := record{kind: kindState, node: c.nodeID(q), seq: c.seq, base: h.last, baseTime: h.time, key: key, body: body}
		c.opts.Log.Append(q, r.append(nil))
		return err
	})
}

func (qu *queue) isResponsible(key string, h *head) bool {
	qu.readMu.Lock()
	defer qu.readMu.Unlock()
	return qu.isResponsibleLocked(key, h)
}
