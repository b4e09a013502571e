package sessionlog

import (
	"errors"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/base/invariant"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Connect makes this node the owner of ch.Client. ch must be a store.Connect change. The node must
// not already own the client ID or have another caller waiting for it.
//
// done is called once, when the connect record has been accepted and the previous owner has handed
// off the session or timed out. It receives the session as the previous connection left it, or nil
// if there was no session or ch.Clean is set. The error is store.ErrPrincipal if the client ID
// belongs to another principal, and store.ErrTakenOver if another node has requested the ID in the
// meantime or ch.Revision rules the request out.
func (w *writer) Connect(ch *store.Change, done func(old *store.Session, err error)) {
	if err := w.whyUnavailable(w.queueOf(ch.Client)); err != nil {
		done(nil, fmt.Errorf("%w: %w", store.ErrUnavailable, err))
		return
	}
	w.requestOwnership(ch, done)
}

var errNoSnapshot = fmt.Errorf("%w: it is waiting for a snapshot of the session log", store.ErrBehind)

func (w *writer) whyUnavailable(q int) error {
	if w.AwaitsSnapshot(q) {
		return errNoSnapshot
	}
	return w.opts.Log.Unavailable(q)
}

// Announce is like Connect for a session that ends with its connection, except that the caller does
// not wait for the result. Options.Taken is called on the node that owned the client ID before. It
// is called on this node if another node takes the client ID later, or if the ID belongs to another
// principal. Gone ends the ownership.
func (w *writer) Announce(client, principal string) {
	w.requestOwnership(&store.Change{Kind: store.Connect, Client: client, Principal: principal, Clean: true, Yields: true}, nil)
}

// Gone ends a connection that has no stored session; see store.Sessions.
func (w *writer) Gone(client string) {
	body := view.AppendChange(nil, &store.Change{Kind: store.Remove, Client: client})
	// An error means that there is no ownership to end, or that the Core has stopped.
	_ = w.enqueue(client, queuedChange{kind: store.Remove, body: body, needsOwner: true})
}

func (w *writer) requestOwnership(ch *store.Change, done func(*store.Session, error)) {
	j := &connectRequest{
		body: view.AppendChange(nil, ch), principal: ch.Principal, expiry: ch.Expiry, clean: ch.Clean, revision: ch.Revision, done: done,
	}
	if ch.Yields {
		j.askedAt = w.opts.Now()
	}
	if ch.Will != nil {
		j.willID = ch.Will.ID
	}
	if len(j.body) > maxChange {
		j.fail(fmt.Errorf("CONNECT of %d bytes exceeds the limit of %d: %w", len(j.body), maxChange, store.ErrTooLarge))
		return
	}
	w.submitConnect(ch.Client, j)
}

func (j *connectRequest) fail(err error) {
	if j.done != nil {
		j.done(nil, err)
	}
}

// submitConnect starts to acquire a client ID. The request replaces an earlier one for which no
// caller is waiting, such as one from Announce.
//
// A node has one connection per client ID, so the previous one has ended, and all later changes
// belong to the new one. The chain must not wait for anything on behalf of the previous connection,
// or it would take those changes for that connection's.
func (w *writer) submitConnect(client string, j *connectRequest) {
	chain, err := w.lockChain(client)
	if err != nil {
		j.fail(err)
		return
	}
	// The caller has broken the contract of Connect, so the earlier request stays.
	if chain.request != nil && chain.request.done != nil {
		w.mu.Unlock()
		j.fail(fmt.Errorf("client %.200q: its previous connection has not ended yet: %w", client, store.ErrUnavailable))
		return
	}

	var e effects
	delete(w.waiting, chain)
	// A connection with a stored session keeps its client ID until it has handed the session off.
	chain.endHandoff(&e)
	// these changes would end the session that is about to start or resume
	w.rejectQueued(chain, (*queuedChange).endsConnection, &e)
	if chain.inFlight != nil {
		chain.inFlight.stale = true
	}

	w.connections++
	chain.role, chain.request, chain.connection = roleConnecting, j, w.connections
	w.advance(chain, &e)
	w.mu.Unlock()
	if invariant.Enabled {
		w.checkChain(client)
	}
	e.run(w.env)
}

// rejectQueued drops the queued changes that satisfy the given predicate, and completes them with
// store.ErrTakenOver.
func (w *writer) rejectQueued(ch *chain, which func(it *queuedChange) bool, e *effects) {
	n := 0
	for i := range ch.queued {
		if it := ch.queued[i]; which(&it) {
			w.completeChange(&it, false, ch.key, e)
		} else {
			ch.queued[n] = it
			n++
		}
	}
	ch.queued = ch.queued[:n:n]
}

// Abandon tells the Core that the caller of Connect has stopped waiting. If the connect record
// is accepted anyway, this node withdraws the connection's will and releases the client ID. Abandon
// returns false if it is too late, because the callback of Connect has been called or is about to
// be.
func (w *writer) Abandon(client string) bool {
	var e effects
	defer e.run(w.env)
	w.mu.Lock()
	defer w.mu.Unlock()
	ch := w.chains[client]
	if ch == nil || ch.request == nil {
		return false
	}
	ch.request.done = nil
	ch.request.abandoned = true
	if ch.role == roleWaiting {
		ch.withdrawWillOf(ch.request)
		w.advance(ch, &e)
	}
	return true
}

// wouldEvictOtherPrincipalLocked reports whether the chain's connect record would end another
// principal's connection on another node. The log refuses most such records, but not if a stored
// session has an expiry interval of 0 (txn.belongsToOtherPrincipal).
//
// The check also holds on a node that lags. Its record then has an outdated base and is rejected,
// and the check runs again before the retry. mu must be held.
func (w *writer) wouldEvictOtherPrincipalLocked(ch *chain) bool {
	ownedElsewhere := ch.head.owner != 0 && ch.head.owner != w.local[ch.q].nodeID
	if !ownedElsewhere || ch.head.principal == ch.request.principal || w.closed {
		return false
	}

	// The log decides the other cases, because this node may not have read a disconnect yet.
	session, err := view.HeadOf(w.view.db, ch.key)
	if err != nil {
		w.view.keeper.Fail(err)
		return true
	}
	return session != nil && session.Connected && session.Expiry == 0 && session.Principal != ch.request.principal
}

// onConnectReadBack is called when this node's connect record has been read back.
func (w *writer) onConnectReadBack(ch *chain, o *outcome, e *effects) {
	j := ch.request
	switch {
	case o.refused:
		w.failConnect(ch, store.ErrPrincipal, e)
	case !o.accepted && j.abandoned:
		ch.request, ch.role = nil, roleOutsider
	case !o.accepted: // advance retries the record, with the record that came first as its base
		j.rejected = true
	// the queue was reread and contains a later connect record
	case ch.head.owner != w.local[ch.q].nodeID:
		w.yieldConnect(ch, e)
	case ch.head.prevOwner != 0:
		j.sessionPresent = o.sessionPresent
		ch.role, ch.deadline = roleWaiting, w.opts.Now().Add(w.opts.HandoffTimeout)
		w.waiting[ch] = struct{}{}
	default:
		j.sessionPresent = o.sessionPresent
		w.completeConnect(ch, e)
	}
}

// completeConnect makes this node the owner and notifies the caller of Connect.
func (w *writer) completeConnect(ch *chain, e *effects) {
	j := ch.request
	ch.request, ch.role = nil, roleOwner
	delete(w.waiting, ch)
	if j.abandoned {
		ch.role = roleReleasing
		ch.withdrawWillOf(j)
		return
	}
	restore := ch.restore
	ch.restore = nil
	switch {
	case j.done == nil:
	case !j.sessionPresent:
		e.call(func() { j.done(nil, nil) })
	default:
		e.call(func() {
			old, err := w.view.loadOwn(ch.key, j.principal)
			// The view already has the new will. The caller needs the canceled one, in case it
			// refuses the CONNECT.
			if old != nil && restore != nil {
				old.Will, old.WillAt = restore.Will, w.opts.Now().UnixMilli()+1000*int64(restore.Will.Delay)
			}
			j.done(old, err)
		})
	}
}

// loadOwn returns the session of key if it belongs to principal. The view already includes the rest
// of the batch that was just read, in which the session may have ended and another user may have
// started a new one. This node then loses the client ID right away, and must not resume that
// session.
func (v *localView) loadOwn(key, principal string) (*store.Session, error) {
	s, err := v.Load(key)
	if s != nil && s.Principal != principal {
		return nil, err
	}
	return s, err
}

// onAccepted is called for every accepted record whose key has a chain on this node, after ch.head
// has been updated.
func (w *writer) onAccepted(ch *chain, rec *readRecord, e *effects) {
	r, me := &rec.record, w.local[ch.q].nodeID
	if rec.disconnected || (r.kind == kindConnect && !rec.mine) {
		ch.restore = nil
	}
	switch {
	// a final or take record has ended the wait
	case ch.role == roleWaiting && ch.head.owner == me && ch.head.prevOwner == 0:
		w.completeConnect(ch, e)
	case r.kind == kindConnect && !rec.mine:
		w.loseOwnership(ch, w.opts.Taken, e)
		w.noteRival(ch, rec.transient, e)
	case r.kind == kindState && ch.inFlight == nil:
		w.reconcile(ch, e)
	}
	w.advance(ch, e)
}

// loseOwnership is called when this node loses a client ID or fails to get it, because another node
// has requested it or this node was fenced. notify is Options.Taken or Options.Orphaned.
func (w *writer) loseOwnership(ch *chain, notify func(client string), e *effects) {
	switch ch.role {
	case roleWaiting:
		w.yieldConnect(ch, e)
	case roleOwner:
		w.stats.Taken.Add(1)
		w.beginHandoff(ch, notify, e)
	// the record that was in flight has been invalidated without being read back
	case roleHandingOff:
		w.discardForHandoff(ch, e)
	// changes left by an earlier local connection predate the other node's connection
	case roleOutsider, roleConnecting:
		if ch.inFlight != nil {
			ch.inFlight.stale = true
		}
		w.rejectQueued(ch, func(it *queuedChange) bool { return ch.role == roleOutsider || !it.endsConnection() }, e)
	}
}

// reconcile brings the chain's role in line with its head. The two can differ after records were
// lost or rewritten.
func (w *writer) reconcile(ch *chain, e *effects) {
	mine, handedOff := ch.head.owner == w.local[ch.q].nodeID, ch.head.prevOwner == 0
	// the other node's connect record was lost
	if ch.role == roleHandingOff && mine && !ch.refused {
		ch.role = roleOwner
		if ch.final != nil {
			w.queueChange(ch, *ch.final)
			ch.final = nil
		}
	}
	switch {
	case ch.role == roleWaiting && !mine:
		w.yieldConnect(ch, e)
	case ch.role == roleWaiting && handedOff:
		w.completeConnect(ch, e)
	case ch.role == roleOwner && !mine:
		w.loseOwnership(ch, w.opts.Taken, e)
	case ch.role == roleOwner && !handedOff: // the final or take record was lost
		w.send(ch, kindTake, nil, nil, e)
	case ch.role == roleHandingOff:
		w.discardForHandoff(ch, e)
	case ch.role == roleReleasing && !mine:
		ch.role = roleOutsider
	case ch.role == roleOutsider && mine:
		ch.role = roleReleasing
	}
}

// yieldConnect fails the chain's connect request because another node has taken over the client ID
// in the meantime [MQTT-3.1.4-3].
func (w *writer) yieldConnect(ch *chain, e *effects) {
	delete(w.waiting, ch)
	w.failConnect(ch, store.ErrTakenOver, e)
}

// failConnect fails the chain's connect request with err. For an announced connection, the chain
// then waits for the connection's last change and intercepts it, so that the change cannot end
// another connection's session.
func (w *writer) failConnect(ch *chain, err error, e *effects) {
	j := ch.request
	ch.request, ch.role = nil, roleOutsider
	switch {
	case j.done != nil:
		e.call(func() { j.done(nil, fmt.Errorf("client %.200q: %w", ch.key, err)) })
	case !j.abandoned:
		ch.refused = errors.Is(err, store.ErrPrincipal)
		w.beginHandoff(ch, w.opts.Taken, e)
	}
}

// beginHandoff has the local connection closed, and waits for its last change.
func (w *writer) beginHandoff(ch *chain, notify func(client string), e *effects) {
	ch.role = roleHandingOff
	w.discardForHandoff(ch, e)

	// Gone does not wait, so by the time of the call, the ID may belong to the next connection.
	lost := ch.connection
	e.call(func() {
		w.mu.Lock()
		isCurrent := lost != 0 && ch.connection == lost
		w.mu.Unlock()
		if isCurrent {
			notify(ch.key)
		}
	})
}

// discardForHandoff rejects the queued changes of a node that has lost the client ID. It keeps the
// change that ends the connection, which carries the session's position for the new owner.
func (w *writer) discardForHandoff(ch *chain, e *effects) {
	queued := ch.queued
	ch.queued = nil
	for i := range queued {
		if it := &queued[i]; it.endsConnection() && !ch.hasEnded() {
			w.untrackPending(ch.q, it)
			ch.final = it
		} else {
			w.completeChange(it, false, ch.key, e)
		}
	}
}

// forceTakeovers appends a take record for each session whose previous owner has not handed it off
// in time.
func (w *writer) forceTakeovers() {
	var e effects
	w.mu.Lock()
	now := w.opts.Now()
	var overdue []*chain
	for ch := range w.waiting {
		if ch.inFlight == nil && w.local[ch.q].ready && !now.Before(ch.deadline) {
			overdue = append(overdue, ch)
		}
	}
	for _, ch := range sortByKey(overdue) {
		w.stats.ForcedTakeovers.Add(1)
		w.log.Info("the previous node did not hand off a session in time; taking it over", "client", ch.key)
		w.send(ch, kindTake, nil, nil, &e)
	}
	w.mu.Unlock()
	e.run(w.env)
}

// releaseStray releases a client ID that this node owns although no local connection uses it. That
// happens when a late duplicate of a connect record is accepted, or when the log has lost the
// record that ended the ownership.
func (w *writer) releaseStray(key string, h *head, e *effects) {
	ch := w.chains[key]
	if ch == nil {
		ch = w.newChainLocked(key, w.queueOf(key), h)
	}
	w.advance(ch, e)
}
