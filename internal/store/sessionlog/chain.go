package sessionlog

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/invariant"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// chain holds this node's unfinished work for one key. Each record names the previous record of its
// key as its base, so the records form a chain and only one of them can be in flight at a time.
// writer.mu guards all fields.
type chain struct {
	key      string
	q        int
	head     head // the key's head as last read; head.last is none if the key is unknown
	role     role
	inFlight *inFlightRecord // the record that was appended but not read back yet, or nil
	// lostState is the body of a state record that restores what the log lost. It is sent before
	// anything else.
	lostState []byte
	queued    []queuedChange // changes that wait for the next record
	// willSteps are sent before the queued changes, regardless of which node owns the client ID.
	willSteps []queuedChange
	request   *connectRequest // the connection that is waiting to own the client ID, or nil
	// connection identifies the latest local connection. It is 0 after Gone.
	connection uint64
	// In roleHandingOff, final is the change to send to the new owner in the final record.
	final    *queuedChange
	deadline time.Time

	withdraw []uint64      // IDs of the wills that this node is withdrawing (withdraw.go)
	restore  *store.Change // restores the will that the pending connect canceled

	// In roleHandingOff, refused means that the closing connection never owned the client ID. Its
	// last change must then not affect the session, because this node may own that session through
	// another connect record.
	refused bool
}

// role is this node's relationship to a client ID.
type role byte

const (
	// roleOutsider means that the node does not own the client ID. It may still change a session
	// that has no owner.
	roleOutsider   role = iota
	roleConnecting      // the node has appended a connect record, or is about to
	roleWaiting         // the node's connect record was accepted, and it awaits the handoff
	roleOwner
	roleHandingOff // the node has lost the client ID and is waiting for its connection to close
	roleReleasing  // the node is about to release a client ID that no local connection uses
)

// queuedChange is an encoded change, group report or will step, with the completion to call when
// its outcome is known.
type queuedChange struct {
	kind       store.ChangeKind
	body       []byte
	done       store.Completion
	token      uint64
	generation int  // see checkpointBuffer
	shutdown   bool // store.Change.Stops
	isList     bool // body consists of several changes, each with its length
	// node, unless 0, is the only node ID under which the change may be written.
	node uint64
	// revision, unless 0, is that of the only head on which the change may be based. The base rule
	// then makes every node reject the change if another record has come first.
	revision uint64
	// needsOwner marks the change of Gone, which only ends this node's ownership. If it were
	// written without that, it would delete a session that another connection has left.
	needsOwner bool
}

// isObsolete reports whether the change may no longer be written.
func (i *queuedChange) isObsolete(node uint64, h *head) bool {
	return (i.node != 0 && i.node != node) || (i.revision != 0 && i.revision != h.revision()) || (i.needsOwner && h.owner != node)
}

// endsConnection reports whether the change ends a connection, with or without its session.
func (i *queuedChange) endsConnection() bool { return i.kind == store.Detach || i.kind == store.Remove }

// hasEnded reports whether the chain has received the change that ends its connection. A further
// such change is a deletion by an operator or an expiry.
func (ch *chain) hasEnded() bool {
	ends := func(it queuedChange) bool { return it.endsConnection() }
	f := ch.inFlight
	return ch.final != nil || slices.ContainsFunc(ch.queued, ends) || (f != nil && !f.stale && slices.ContainsFunc(f.items, ends))
}

func (i *queuedChange) notifyCaller(err error) {
	if i.done != nil {
		i.done.Appended(i.token, store.Position{Offset: -1}, err)
	}
}

// connectRequest is a connection's request to own a client ID.
type connectRequest struct {
	body      []byte
	principal string
	expiry    uint32
	// ID of the connection's will; 0 if it has none or the will is being withdrawn
	willID         uint64
	revision       uint64 // store.Change.Revision
	clean          bool
	sessionPresent bool
	done           func(s *store.Session, err error) // nil if no caller is waiting
	abandoned      bool                              // the caller has stopped waiting
	// rejected means that a connect record for this request was read back and rejected.
	rejected bool

	// askedAt is the time of a request with store.Change.Yields, by Options.Now. overtaken means
	// that another node's connect record has been stored since; see rival.go.
	askedAt   time.Time
	overtaken bool
}

// inFlightRecord is a record that this node has appended but not read back yet.
type inFlightRecord struct {
	record
	items    []queuedChange
	readBack *outcome // the record's outcome, if it was read back before the queue was ready
	// stale means that the record's changes must not be retried, because another connection has
	// asked for the client ID since. That does not apply to the changes of a node that is handing
	// off.
	stale bool

	request   *connectRequest // set for a connect record
	withdraws bool            // the record was sent for chain.withdraw
}

// sentRecord is an appended record together with its chain.
type sentRecord struct {
	ch *chain
	f  *inFlightRecord
	at time.Time
}

// effects collects work that must run with no lock held: first the records to append, in order, and
// then the callbacks.
type effects struct {
	appends []pendingAppend
	calls   []func()
}

type pendingAppend struct {
	q      int
	record []byte
}

func (e *effects) call(f func()) { e.calls = append(e.calls, f) }

func (e *effects) run(en *env) {
	for _, a := range e.appends {
		en.stats.Appended.Add(1)
		en.opts.Log.Append(a.q, a.record)
	}
	for _, f := range e.calls {
		f()
	}
}

// Size limits of a batch of changes and of a single change. RocketMQ accepts messages of up to 4
// MiB.
const (
	maxRecord = 256 << 10
	maxChange = 3 << 20
)

// usualChange is enough room for a step of a QoS 2 exchange, apart from its strings.
const usualChange = 64

// Change appends ch to the session log. done is called when the record has been read back, with nil
// if it was accepted and with store.ErrTakenOver if it was rejected. A store.Checkpoint is sent
// with a later heartbeat instead, and done is called immediately.
func (w *writer) Change(ch *store.Change, done store.Completion, token uint64) {
	it := queuedChange{kind: ch.Kind, done: done, token: token, shutdown: ch.Stops, revision: ch.Revision}
	if err := view.Validate(ch); err != nil {
		it.notifyCaller(fmt.Errorf("change of kind %d: %w", ch.Kind, err))
		return
	}
	if ch.Kind == store.Checkpoint {
		w.setCheckpoint(ch.Cursor)
		it.notifyCaller(nil)
		return
	}
	if ch.Kind == store.Bookmark || ch.Kind == store.GroupProgress {
		it.notifyCaller(w.view.applyLocal(ch))
		return
	}
	if ch.Kind == store.Send2 && len(ch.Inflight) > 1 {
		it.body, it.isList = splitSend2(ch), true
	} else {
		it.body = view.AppendChange(make([]byte, 0, usualChange+len(ch.Client)+len(ch.Intent.Key)), ch)
	}
	if err := w.enqueue(ch.Client, it); err != nil {
		it.notifyCaller(err)
	}
}

// splitSend2 encodes a change for each entry of ch, because 0.8 applies only the first entry of a
// change. They share a record, so every version applies all of them or none.
func splitSend2(ch *store.Change) (list []byte) {
	for in := range slices.Chunk(ch.Inflight, 1) {
		list = view.AppendBytes(list, view.AppendChange(nil, &store.Change{Kind: store.Send2, Client: ch.Client, Inflight: in}))
	}
	return list
}

func (w *writer) setCheckpoint(v []store.Position) {
	v = slices.Clone(v)
	w.mu.Lock()
	defer w.mu.Unlock()
	for q := range w.local {
		w.local[q].checkpoint.set(v)
	}
}

// queueChange queues a change for the chain's next record.
func (w *writer) queueChange(ch *chain, it queuedChange) {
	w.trackPending(ch, &it)
	ch.queued = append(ch.queued, it)
}

// mergeProgress queues a Progress change. If nobody waits for it, it replaces one that directly
// precedes it, so that the periodic changes of a session cannot pile up.
func (w *writer) mergeProgress(ch *chain, it queuedChange) {
	n := len(ch.queued)
	if it.done != nil || n == 0 || ch.queued[n-1].kind != store.Progress {
		w.queueChange(ch, it)
		return
	}
	last := &ch.queued[n-1] // keeps its generation, and so still delays the later checkpoints
	w.pendingBytes += int64(len(it.body) - len(last.body))
	last.body = it.body
}

// trackPending marks a change as pending, so that it counts toward Options.MaxPending and delays
// later checkpoints.
func (w *writer) trackPending(ch *chain, it *queuedChange) {
	w.pendingBytes += int64(len(it.body))
	it.generation = w.local[ch.q].checkpoint.addChange()
}

// untrackPending reverses trackPending for a change that is no longer queued or in flight.
func (w *writer) untrackPending(q int, it *queuedChange) {
	w.pendingBytes -= int64(len(it.body))
	w.local[q].checkpoint.finishChange(it.generation)
}

func (w *writer) enqueue(client string, it queuedChange) error {
	if len(it.body) > maxChange {
		return fmt.Errorf("change of %d bytes exceeds the limit of %d: %w", len(it.body), maxChange, store.ErrTooLarge)
	}
	ch, err := w.lockChain(client)
	if err != nil {
		return err
	}

	var e effects
	err = w.acceptChange(ch, it, &e)
	w.mu.Unlock()
	if invariant.Enabled {
		w.checkChain(client)
	}
	e.run(w.env)
	return err
}

// lockChain returns a client's chain, creating it with roleOutsider if necessary. On success, it
// returns with mu held.
func (w *writer) lockChain(client string) (*chain, error) {
	w.mu.Lock()
	if ch := w.chains[client]; ch != nil && !w.closed {
		return ch, nil
	}
	w.mu.Unlock()
	// if the head changes after this, the first record is rejected and then retried
	h, err := w.view.lookUp(client)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	if w.closed {
		w.mu.Unlock()
		return nil, store.ErrClosed
	}
	ch := w.chains[client]
	if ch == nil {
		ch = w.newChainLocked(client, w.queueOf(client), &h)
	}
	return ch, nil
}

// acceptChange adds a change to the chain, or returns the reason why it is refused.
func (w *writer) acceptChange(ch *chain, it queuedChange, e *effects) error {
	if it.needsOwner {
		ch.connection = 0
	}

	isFull := w.pendingBytes+int64(len(it.body)) > w.opts.MaxPending
	// Without the end of its connection, a client would stay connected, and its will unpublished.
	// In any other role, such a change is a deletion or an expiry, which can be repeated later.
	endsOwnConnection := it.needsOwner || (it.endsConnection() && ch.role == roleOwner)
	switch {
	case ch.role == roleHandingOff && it.endsConnection() && !ch.hasEnded():
		ch.final = &it
	case ch.role == roleHandingOff:
		w.advance(ch, e)
		return fmt.Errorf("client %.200q: %w", ch.key, store.ErrTakenOver)
	// Without a Progress change, the next checkpoint would skip the messages that it lists.
	case isFull && it.kind == store.Progress && ch.role == roleOwner:
		w.mergeProgress(ch, it)
	case isFull && !endsOwnConnection:
		w.stats.Refused.Add(1)
		w.advance(ch, e)
		return fmt.Errorf("%d bytes of session changes are already pending: %w", w.pendingBytes, store.ErrUnavailable)
	default:
		w.queueChange(ch, it)
	}
	w.advance(ch, e)
	return nil
}

// listChainsLocked returns the chains of queue q, sorted by key. mu must be held.
func (w *writer) listChainsLocked(q int) []*chain {
	var list []*chain
	for _, ch := range w.chains {
		if ch.q == q {
			list = append(list, ch)
		}
	}
	return sortByKey(list)
}

// sortByKey sorts chains so that they are processed in a deterministic order, which the simulation
// relies on.
func sortByKey(list []*chain) []*chain {
	slices.SortFunc(list, func(a, b *chain) int { return strings.Compare(a.key, b.key) })
	return list
}

// advance drives the chain's state machine. It sends the next record unless one is in flight or the
// queue is not ready, and it deletes the chain if there is nothing left to do. mu must be held.
func (w *writer) advance(ch *chain, e *effects) {
	// In these cases, the base for the next record is not known yet.
	if ch.inFlight != nil || !w.local[ch.q].maySend() {
		return
	}

	// Any other record would build on the outdated state, and make the saved state look older.
	if ch.lostState != nil {
		w.send(ch, kindState, ch.lostState, nil, e)
		ch.lostState = nil
		return
	}

	// Any node may write these records, so they must not wait for a role.
	if w.sendWithdrawal(ch, e) {
		return
	}
	if len(ch.willSteps) > 0 {
		w.sendWills(ch, e)
		return
	}

	// This node can own the ID without a connection, through the record of a request that has been
	// abandoned, replaced or refused.
	me := w.local[ch.q].nodeID
	if ch.role == roleOutsider && ch.head.owner == me {
		ch.role = roleReleasing
	}

	// If another node has taken such an ID over, it need not wait for a handoff.
	if ch.role == roleOutsider && ch.head.prevOwner == me && !ch.head.hasUndecidedWill() {
		w.sendEmptyFinal(ch, e)
		return
	}

	switch ch.role {
	case roleConnecting:
		w.advanceConnectLocked(ch, e)
	case roleWaiting: // the previous owner's final record or forceTakeovers ends the wait
	case roleReleasing:
		if !w.sendRestore(ch, e) {
			w.send(ch, kindLeft, nil, nil, e)
		}
	case roleHandingOff:
		w.sendFinal(ch, e)
	case roleOutsider, roleOwner:
		w.rejectQueued(ch, func(it *queuedChange) bool { return it.isObsolete(me, &ch.head) }, e)
		if len(ch.queued) > 0 {
			w.sendChanges(ch, e)
		} else if ch.role == roleOutsider { // an owner's chain stays to notice a takeover
			delete(w.chains, ch.key)
		}
	}
}

// advanceConnectLocked is the step of advance for roleConnecting. mu must be held.
func (w *writer) advanceConnectLocked(ch *chain, e *effects) {
	h := &ch.head
	switch {
	// The connect record of an abandoned request could disconnect a later connection. It is sent
	// only if the request has canceled a will, which this node restores as it releases the ID.
	case ch.request.abandoned && ch.restore == nil:
		ch.request, ch.role = nil, roleOutsider
		w.advance(ch, e)
	case ch.request.overtaken && (ch.request.done != nil || ch.hasEnded()):
		w.failConnect(ch, store.ErrOvertaken, e)
		w.advance(ch, e)
	case ch.request.revision != 0 && (ch.request.revision != h.revision() || h.owner != 0):
		w.failConnect(ch, store.ErrTakenOver, e)
		w.advance(ch, e)
	case w.wouldEvictOtherPrincipalLocked(ch):
		w.failConnect(ch, store.ErrPrincipal, e)
		w.advance(ch, e)
	// Another principal must not be able to suppress the will.
	case h.shutdownWill && h.last != none && h.principal == ch.request.principal:
		w.cancelShutdownWill(ch, e)
	default:
		w.send(ch, kindConnect, ch.request.body, nil, e)
		ch.inFlight.request = ch.request
	}
}

// sendFinal hands off the session's position to the new owner once the local connection has
// reported it.
func (w *writer) sendFinal(ch *chain, e *effects) {
	if ch.final == nil {
		return // the connection has not reported its last change yet
	}
	if ch.head.prevOwner == w.local[ch.q].nodeID && !ch.refused {
		w.send(ch, kindFinal, ch.final.finalBody(), nil, e)
		return
	}
	w.finishHandoff(ch, e) // no node is waiting for a handoff
}

// sendEmptyFinal tells the new owner that this node has neither a position nor a will to hand off.
func (w *writer) sendEmptyFinal(ch *chain, e *effects) {
	w.send(ch, kindFinal, view.AppendChange(nil, &store.Change{Kind: store.Remove, Client: ch.key}), nil, e)
}

// finishHandoff completes the connection's last change once the final record has been accepted or
// is no longer needed.
func (w *writer) finishHandoff(ch *chain, e *effects) {
	ch.endHandoff(e)
	ch.role = roleOutsider
	w.advance(ch, e)
}

// endHandoff clears the state of roleHandingOff.
func (ch *chain) endHandoff(e *effects) {
	if final := ch.final; final != nil {
		e.call(func() { final.notifyCaller(nil) })
	}
	ch.final, ch.refused = nil, false
}

// sendChanges sends as many queued changes as fit into one record.
func (w *writer) sendChanges(ch *chain, e *effects) {
	n, size := 0, 0
	for ; n < len(ch.queued) && (n == 0 || size+len(ch.queued[n].body) <= w.local[ch.q].batchBytes); n++ {
		size += len(ch.queued[n].body) + 4
	}
	items := ch.queued[:n:n]
	ch.queued = ch.queued[n:]
	if len(ch.queued) == 0 {
		ch.queued = nil
	}
	body := make([]byte, 0, size)
	for i := range items {
		if items[i].isList {
			body = append(body, items[i].body...)
		} else {
			body = view.AppendBytes(body, items[i].body)
		}
	}
	w.send(ch, kindChanges, body, items, e)
	ch.inFlight.stale = ch.role == roleOutsider && ch.head.owner != 0
}

// send appends a record based on the chain's head and marks it as in flight.
func (w *writer) send(ch *chain, k kind, body []byte, items []queuedChange, e *effects) {
	w.seq++
	f := &inFlightRecord{
		record: record{
			kind: k, node: w.local[ch.q].nodeID, seq: w.seq, base: ch.head.last, baseTime: ch.head.time, key: ch.key, body: body,
		}, items: items,
	}
	if f.base == none {
		f.baseTime = 0
	}
	ch.inFlight = f
	w.local[ch.q].sent = append(w.local[ch.q].sent, sentRecord{ch, f, w.opts.Now()})
	f.appendTo(ch.q, e)
}

func (f *inFlightRecord) appendTo(q int, e *effects) {
	e.appends = append(e.appends, pendingAppend{q, f.append(make([]byte, 0, len(f.body)+len(f.key)+32))})
}

// mayChange reports whether this node's changes would be accepted, according to the last head that
// it read.
func (w *writer) mayChange(ch *chain) bool {
	switch ch.role {
	case roleOwner:
		return ch.head.owner == w.local[ch.q].nodeID
	case roleOutsider:
		return ch.head.owner == 0
	}
	return false
}

// completeChange reports the outcome of a change to its caller.
func (w *writer) completeChange(it *queuedChange, valid bool, key string, e *effects) {
	w.untrackPending(w.queueOf(key), it)
	var err error
	if !valid {
		err = fmt.Errorf("client %.200q: %w", key, store.ErrTakenOver)
	}
	e.call(func() { it.notifyCaller(err) })
}

// failAll completes all of the chain's unfinished work with err.
func (w *writer) failAll(ch *chain, err error, e *effects) {
	items := slices.Concat(ch.willSteps, ch.queued)
	if ch.inFlight != nil {
		items = append(ch.inFlight.items, items...)
	}
	for i := range items {
		w.untrackPending(ch.q, &items[i])
		e.call(func() { items[i].notifyCaller(err) })
	}
	if final := ch.final; final != nil {
		e.call(func() { final.notifyCaller(err) })
	}
	if j := ch.request; j != nil {
		e.call(func() { j.fail(err) })
	}
	ch.queued, ch.willSteps, ch.inFlight, ch.final, ch.request = nil, nil, nil, nil, nil
}
