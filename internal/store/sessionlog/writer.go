package sessionlog

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// writer holds this node's identity in each queue, and the chains of records that it is appending.
// It knows nothing about reading: each queue passes it the records that it has applied.
type writer struct {
	*env
	view           *localView
	lastHeartbeats lastHeartbeats

	mu     sync.Mutex // guards the fields below
	chains map[string]*chain
	// chains that are waiting for a handoff
	waiting map[*chain]struct{}
	local   []localQueue // by queue
	// processID is the process ID for node IDs generated from now on (process.go).
	processID     uint64
	seq           uint64 // sequence number of the last record that this node created
	seqAfterFence uint64 // the first sequence number after this node last read its own fence
	connections   uint64 // the last value of chain.connection
	pendingBytes  int64  // total size of the changes that have not been read back
	leaving       bool   // see Leave
	closed        bool
}

// localQueue holds the per-queue state that this node needs to append records. It is separate from
// queue because writer.mu guards it, so chains can use it without waiting for a Read to finish.
type localQueue struct {
	nodeID       uint64 // this node's ID in the queue, replaced whenever it is fenced
	processID    uint64 // the process ID that nodeID belongs to (process.go)
	heartbeatSeq uint64 // sequence number of the last accepted heartbeat of this node

	lastHeartbeat roundTrip // zero until one has been accepted

	ready          bool      // the queue has been read to its end, and chains react to new records
	readyAt        time.Time // when the ready field last became true
	awaitsSnapshot bool      // the queue has been read to its end without a usable snapshot
	// justFenced means that nodeID has been replaced, but the chains have not seen the fence yet.
	justFenced bool

	batchBytes int          // limits batches of changes and snapshot chunks; see TooLarge
	sent       []sentRecord // chain records that may be in flight, in the order they were sent
	checkpoint checkpointBuffer
	retention  *view.RefreshCutoff // set by SetRetention; nil until then
	repair     repairProgress
}

// maySend reports whether the chains know the base for their next record. They do not while the
// queue is reread, nor until they have seen a fence that the reader has applied. onFenced would
// repeat a record that is sent in between, and the log would accept both.
func (l *localQueue) maySend() bool { return l.ready && !l.justFenced }

func newWriter(shared *env, v *localView) *writer {
	w := &writer{
		env: shared, view: v, lastHeartbeats: lastHeartbeats{byQueue: make([]lastHeartbeat, shared.opts.Queues)},
		chains: map[string]*chain{}, waiting: map[*chain]struct{}{}, local: make([]localQueue, shared.opts.Queues),
	}
	for q := range w.local {
		w.renewIDLocked(q)
		w.local[q].batchBytes, w.local[q].repair = maxRecord, repairProgress{active: true}
	}
	return w
}

// nodeID returns this node's ID in queue q. It changes only while the queue's readMu is held.
func (w *writer) nodeID(q int) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.local[q].nodeID
}

// Self returns the ID under which the other nodes list this one. It changes if this node is fenced.
func (w *writer) Self() uint64 {
	if len(w.local) == 0 {
		return 0
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.local[0].processID
}

// newRecord returns a record for queue q with the next sequence number.
func (w *writer) newRecord(q int, k kind, base int64) record {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seq++
	return record{kind: k, node: w.local[q].nodeID, seq: w.seq, base: base}
}

// newHeartbeat returns a heartbeat without a body, and the checkpoint that it may publish.
func (w *writer) newHeartbeat(q int) (record, []store.Position) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seq++
	l := &w.local[q]
	return record{kind: kindHeartbeat, node: l.nodeID, seq: w.seq, base: none, key: nodeKey(l.processID)}, l.checkpoint.current
}

func (w *writer) noteHeartbeatAccepted(q int, seq uint64, trip roundTrip) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.local[q].heartbeatSeq, w.local[q].lastHeartbeat = seq, trip
}

// noteOwnFence is called when this node reads its own fence. A new ID distinguishes its later
// records from its earlier ones.
func (w *writer) noteOwnFence(q int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seqAfterFence, w.local[q].justFenced = w.seq+1, true
	w.renewIDLocked(q)
}

func (w *writer) renewID(q int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.renewIDLocked(q)
}

// suspendQueue stops the chains of queue q while the queue is read again. It forgets the outcomes
// that they have noted, which may come from a truncated log or from a state without a snapshot.
func (w *writer) suspendQueue(q int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.local[q].ready, w.local[q].repair = false, repairProgress{active: true}
	for _, ch := range w.chains {
		if ch.q == q && ch.inFlight != nil {
			ch.inFlight.readBack = nil
		}
	}
}

// refuseQueue makes Connect fail for queue q, which has no snapshot, until resumeQueue is called.
func (w *writer) refuseQueue(q int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.local[q].awaitsSnapshot = true
}

// resumeQueue continues the chains of queue q, which has been read to its end. readMu must be held.
func (w *writer) resumeQueue(q int, e *effects) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := &w.local[q]
	l.awaitsSnapshot, l.justFenced, l.readyAt = false, false, w.opts.Now()
	return w.reopenChainsLocked(q, e)
}

func (w *writer) isReady(q int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.local[q].ready
}

// isWritable reports whether a record for a key can be appended and read back now. Background work
// skips the other keys, because its writes would wait for the whole outage, and the keys of healthy
// queues behind them.
func (w *writer) isWritable(key string) bool {
	q := w.queueOf(key)
	return w.isReady(q) && w.opts.Log.Unavailable(q) == nil
}

// checkReady must be called after reading a key from the view. It returns an error if the key's
// queue is being reread, because the view was then incomplete.
func (w *writer) checkReady(key string) error { return w.checkQueueReady(w.queueOf(key)) }

// checkQueueReady returns an error while queue q is being read. It blames this node's lag, unless
// another cause is known.
func (w *writer) checkQueueReady(q int) error {
	if w.isReady(q) {
		return nil
	}
	return fmt.Errorf("%w: %w", store.ErrUnavailable, cmp.Or(w.whyUnavailable(q), errStillReading))
}

var errStillReading = fmt.Errorf("%w: the session log is still being read", store.ErrBehind)

func (w *writer) areAllReady() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for q := range w.local {
		if !w.local[q].ready {
			return false
		}
	}
	return true
}

// AwaitsSnapshot reports whether this node has read queue q to its end without finding a usable
// snapshot, and has not loaded one since.
func (w *writer) AwaitsSnapshot(q int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.local[q].awaitsSnapshot
}

func (w *writer) hasRecordsInFlight(q int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, ch := range w.chains {
		if ch.q == q && ch.inFlight != nil {
			return true
		}
	}
	return false
}

func (w *writer) maxBatchBytes(q int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.local[q].batchBytes
}

// SetRetention tells the Core which records of each queue the log will trim soon. If the
// latest snapshot is among them, a new one is written.
func (w *writer) SetRetention(retention []view.RefreshCutoff) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for q := range w.local {
		r := retention[q]
		w.local[q].retention = &r
	}
}

// isTrimmedSoon reports whether queue q is about to lose the records with the given store time.
func (w *writer) isTrimmedSoon(q int, storedAt int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.local[q].retention != nil && storedAt < w.local[q].retention.Before
}

// stopHeartbeats is called for each queue when this node leaves.
func (w *writer) stopHeartbeats(q int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.leaving = true
	w.lastHeartbeats.set(q, nil, time.Time{})
}

func (w *writer) isLeaving() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.leaving
}

// isClosed reports whether Close has been called. If not, the view stays open for as long as the
// caller holds a queue's readMu.
func (w *writer) isClosed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.closed
}

// closeChains fails all pending work. It returns false if it has been called before.
func (w *writer) closeChains() bool {
	var e effects
	defer e.run(w.env)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return false
	}
	w.closed = true
	for _, ch := range w.chains {
		w.failAll(ch, store.ErrClosed, &e)
	}
	clear(w.chains)
	return true
}
