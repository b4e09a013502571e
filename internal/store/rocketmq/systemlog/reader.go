package systemlog

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

var errCatchingUp = fmt.Errorf("%w: the log is still being read", store.ErrBehind)

// startupTimeout is how long a starting node waits for a queue whose broker is unavailable.
const startupTimeout = 10 * time.Second

// Reader catches up with one queue, starting at the view's offset, and then tails it. Except for
// the fields guarded by mu, it is used by a single goroutine.
type Reader struct {
	log       *Log
	q         *Queue
	ready     chan struct{} // closed when the reader first catches up
	moved     chan struct{} // see wake
	remaining atomic.Int64  // messages left to read up to the last known end
	limit     pullLimit
	progress  progress

	mu         sync.Mutex
	catchUpErr error    // why the reader has not caught up; nil once it has
	readErr    error    // error of the last read attempt; nil if it succeeded
	segment    *segment // contains the checkpoint; the reader itself needs mu only to change it

	pull       logical.Puller
	chain      *chain             // as of the start of the current step
	checkpoint logical.Checkpoint // like end, it has an offset of the view
	// end of the queue, as of the last call to compare
	end          int64
	endFetchedAt time.Time      // when end was fetched
	round        time.Duration  // duration of the previous catch-up round; 0 if there was none
	compared     bool           // whether checkpoint has been compared with the queue
	caughtUp     bool           // whether View.Begin has been called since reading last restarted
	generation   uint64         // connection generation; 0 before the first pull of a segment
	down         *cluster.Queue // the queue whose outage has been recorded, or nil
}

// wait blocks until the reader has caught up, or until its broker has been unavailable for
// startupTimeout.
func (r *Reader) wait(ctx context.Context) {
	t := time.NewTimer(startupTimeout)
	defer t.Stop()
	for {
		select {
		case <-r.ready:
			return
		case <-ctx.Done():
			return
		case <-r.log.opts.Failed:
			return
		case <-t.C:
			// Keep waiting if the broker responds and the backlog is merely large.
			if r.outageErr() != nil {
				return
			}
			t.Reset(time.Second)
		}
	}
}

// outageErr returns the broker error that keeps the reader from catching up, or nil if there is
// none.
func (r *Reader) outageErr() error {
	_, err := r.outage()
	return err
}

// outage is like outageErr, but also returns the broker.
func (r *Reader) outage() (*cluster.Broker, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.catchUpErr == nil || errors.Is(r.catchUpErr, errCatchingUp) {
		return nil, nil
	}
	return r.failingQueue().Broker, r.catchUpErr
}

// failingQueue returns the RocketMQ queue that a failed read is waiting for.
func (r *Reader) failingQueue() *cluster.Queue {
	if c := r.q.chain.Load(); c.isObsolete(r.segment) {
		return c.last().Queue
	}
	return r.segment.Queue
}

// CatchUpErr returns the reason why the reader has not caught up with the queue, or nil if it has.
func (r *Reader) CatchUpErr() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.catchUpErr
}

// IsReadable reports whether the queue can be read. If it cannot, the outage has been logged, and
// callers should not wait for records in this queue.
func (r *Reader) IsReadable() bool { return !r.IsFailing() && r.outageErr() == nil }

// IsFailing reports whether the last read attempt failed.
func (r *Reader) IsFailing() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.readErr != nil
}

func (r *Reader) setCatchUpErr(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.catchUpErr = err
}

func (r *Reader) setReadErr(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.readErr = err
}

// run reads the queue until the store closes.
func (r *Reader) run() {
	ctx := r.log.cluster.Context
	r.pull.L = r.log.opts.Logs
	for ctx.Err() == nil {
		r.pause(ctx)
		wasCompared := r.compared
		err := r.step(ctx)
		if failed := new(viewError); errors.As(err, &failed) {
			r.log.opts.Fail(failed.err)
			return
		}
		if err == nil {
			r.endOutage()
			continue
		}

		r.compared = false // The broker may come back with a different log.
		if ctx.Err() != nil {
			return
		}
		// The reader can do without the broker of an obsolete segment, because compare then moves
		// on to a later one. If compare itself has failed, repeating it at once would spin.
		if wasCompared && r.q.chain.Load().isObsolete(r.segment) {
			continue
		}
		r.noteFailure(err)
		syncutil.Sleep(ctx, cluster.RetryDelay)
	}
}

// noteFailure reports a failed step to the goroutines that wait for the queue, and logs the
// beginning of an outage.
func (r *Reader) noteFailure(err error) {
	// In this order, awaitOffset either sees the error or has added a goal that fails here.
	r.setReadErr(err)
	r.progress.failGoals(err)

	if r.down == nil {
		r.down = r.failingQueue()
		if r.log.outages.noteOutage(r.down, false) {
			r.log.cluster.Log.Warn("failed to read a system log from a broker", "log", r.log.opts.Name,
				"topic", r.down.Name.Topic, "broker", r.down.Name.Broker, "err", err, "hint", r.log.opts.Impact+" until it responds")
		}
	}
	if !r.caughtUp {
		r.setCatchUpErr(err)
	}
}

func (r *Reader) endOutage() {
	if r.down != nil {
		r.log.outages.end(r.down, false)
		r.down = nil
	}
}

// viewError wraps an error of the view, from which only a restart recovers.
type viewError struct{ err error }

func (e *viewError) Error() string { return e.err.Error() }

// step processes one pull response.
func (r *Reader) step(ctx context.Context) error {
	r.adoptChain()
	if !r.compared {
		if err := r.compare(ctx); err != nil {
			return err
		}
	}
	if err := r.followStart(ctx); err != nil {
		return err
	}

	r.remaining.Store(r.end - r.checkpoint.Offset)
	if !r.caughtUp && r.checkpoint.Offset >= r.end {
		if r.needsAnotherRound() {
			return r.compare(ctx)
		}
		if err := r.finishCatchUp(); err != nil || !r.caughtUp {
			return err
		}
	}

	r.progress.beginPull()
	res, err := r.pullNext(ctx)
	if err != nil {
		return err
	}
	return r.handleResponse(ctx, &res)
}

// finishCatchUp tells the view that the reader has reached the end of the queue. It sets
// r.caughtUp, unless the view sends the reader to another offset.
func (r *Reader) finishCatchUp() error {
	if err := r.log.view.Begin(r.q.Number); err != nil {
		return &viewError{err}
	}
	if r.syncWithView() {
		return nil
	}

	r.caughtUp = true
	r.setCatchUpErr(nil)
	r.publishProgress()
	select {
	case <-r.ready: // The reader has caught up before, and has had to start over since.
	default:
		close(r.ready)
	}
	return nil
}

// handleResponse acts on the response to the pull at r.pull.Next.
func (r *Reader) handleResponse(ctx context.Context, res *remoting.PullResult) error {
	outcome, next := res.Outcome(r.pull.Next)
	next, end := r.chain.offsetOf(r.segment, next), r.chain.offsetOf(r.segment, res.MaxOffset)
	r.limit.isBehind = res.NextOffset < res.MaxOffset
	r.generation = cmp.Or(r.generation, res.Generation)

	// In each of these cases, the broker may now be serving a different log. Applying the response
	// could mix the records of two histories, so the next step compares the checkpoint first.
	move := r.chain.sealOf(r.segment)
	hasReconnected := res.Generation != r.generation
	lacksSeal := move != nil && res.MaxOffset <= move.Offset
	if hasReconnected || lacksSeal || outcome == remoting.Truncated {
		r.compared = false
		return nil
	}

	r.progress.endPull(end)
	if !r.caughtUp {
		r.setCatchUpErr(errCatchingUp) // An earlier outage is no longer the reason.
	}

	switch {
	case outcome == remoting.Messages:
		return r.handleMessages(ctx, res)
	case outcome == remoting.Missing && r.pull.Next < res.MinOffset:
		// Retention has deleted records that this node has not read, so its view may be outdated.
		if err := r.rebuild(next, true); err != nil {
			return err
		}
		return r.seek(end)
	case outcome == remoting.Missing:
		// The broker has lost messages in the middle of the queue, and asking again would not help.
		r.checkpoint = logical.Checkpoint{Offset: next}
		r.jump()
		return r.apply(nil)
	case !r.caughtUp:
		// There are no more messages, despite the end offset that the broker reported.
		r.end = r.checkpoint.Offset
		r.publishEnd()
	case outcome == remoting.Unclear:
		syncutil.Sleep(ctx, cluster.RetryDelay)
	}
	return nil
}

// pullNext waits for the next response, with a long poll once the reader has caught up.
func (r *Reader) pullNext(ctx context.Context) (remoting.PullResult, error) {
	if !r.caughtUp {
		return r.pull.Pull(ctx)
	}

	// The next heartbeat wakes a poll that has missed a record. Checking after every heartbeat
	// would double the requests of an idle node.
	next := r.checkpoint.Offset
	return r.pull.Poll(ctx, func() bool { return !r.log.opts.HasHeartbeats || r.isAwaited(next) })
}

// needsAnotherRound reports whether catching up took so long that many new records may have been
// written in the meantime. In that case the reader catches up again, because clients would have to
// wait if the node started serving while far behind. It returns false once a round is no faster
// than the previous one.
func (r *Reader) needsAnotherRound() bool {
	took := time.Since(r.endFetchedAt)
	if took < time.Second || (r.round != 0 && took >= r.round) {
		r.round = 0
		return false
	}
	r.round = took
	return true
}

// wake ends the long poll, because a broker that has missed or lost a message would not answer it.
func (r *Reader) wake() {
	syncutil.Wake(r.moved)
}

// adoptChain switches to the queue's latest chain.
func (r *Reader) adoptChain() {
	c := r.q.chain.Load()
	// A reader that is catching up needs the new end, and one beyond the seal has to start over.
	if r.compared && c.last() != r.chain.last() && (!r.caughtUp || c.at(r.checkpoint.Offset) != r.segment) {
		r.compared = false
	}
	r.chain = c
}

// jump makes the next pull start at the checkpoint.
func (r *Reader) jump() {
	if s := r.chain.at(r.checkpoint.Offset); s != r.segment {
		r.pull.Discard()
		r.pull, r.generation = logical.Puller{L: r.log.opts.Logs, Q: s.Log, Overdue: r.moved}, 0
		r.mu.Lock()
		r.segment = s
		r.mu.Unlock()
		r.progress.resetEnd(r.checkpoint.Offset)
	}
	r.pull.Jump(r.checkpoint.Offset - r.segment.base)
}

// rebuild restarts reading at the given offset, which is the beginning of the queue; see
// View.Rebuild.
func (r *Reader) rebuild(from int64, gap bool) error {
	r.restartAt(from)
	r.q.starts.searched = false
	if err := r.log.view.Rebuild(r.q.Number, from, gap); err != nil {
		return &viewError{err}
	}
	return nil
}

// seek passes the queue's end offset to the view.
func (r *Reader) seek(end int64) error {
	r.end = max(r.end, end)
	if err := r.log.view.Seek(r.q.Number, end); err != nil {
		return &viewError{err}
	}
	r.syncWithView()
	return nil
}

// syncWithView moves the reader to the offset at which the view wants to continue, and reports
// whether that changed its position.
func (r *Reader) syncWithView() (moved bool) {
	next, _ := r.log.view.Next(r.q.Number)
	if next == r.checkpoint.Offset {
		return false
	}
	r.end = max(r.end, r.checkpoint.Offset)
	r.restartAt(next)
	return true
}

func (r *Reader) restartAt(offset int64) {
	r.caughtUp = false
	r.setCatchUpErr(errCatchingUp)
	r.checkpoint = logical.Checkpoint{Offset: offset}
	r.publishProgress()
	r.jump()
}

// handleMessages passes the records in a pull response to the view, up to the segment's seal.
func (r *Reader) handleMessages(ctx context.Context, res *remoting.PullResult) error {
	s, move := r.segment, r.chain.sealOf(r.segment)
	var entries []view.Entry
	var found *seal
	n, next := int64(0), logical.Checkpoint{Offset: r.pull.Next} // next has a broker offset
	err := cluster.EachMessage(res.Body, func(m *message.Message) error {
		n++
		if m.QueueOffset < next.Offset { // The view must not get a record twice.
			return nil
		}
		next = logical.CheckpointAfter(m)

		// Whatever follows the seal is not part of the log. Once the chain names a seal, the
		// segment ends at that offset, even if the broker now has another message there.
		found = s.sealIn(m)
		isNewSeal := move == nil && found != nil
		reachedKnownSeal := move != nil && m.QueueOffset >= move.Offset
		if isNewSeal || reachedKnownSeal {
			return cluster.ErrStop
		}

		r.q.Writer.noteRead(next.Key, m.QueueOffset)
		r.q.starts.noteMessage(m)
		entries = r.appendEntries(entries, m)
		return nil
	})

	switch {
	case err == nil:
		if next.Offset == r.pull.Next { // The response contained no usable message.
			next = logical.Checkpoint{Offset: max(res.NextOffset, next.Offset)}
		}
		res.NextOffset = next.Offset
		r.pull.Advance(res, n)
		s.noteUnsealed(next.Offset) // The Writer's stored batches may be waiting for this proof.
		r.q.starts.noteFirst(s.base + res.MinOffset)
		r.q.Writer.settle()
	case !errors.Is(err, cluster.ErrStop):
		return err
	case move == nil:
		return r.handleNewSeal(ctx, res, found.After, next.Offset)
	case next.Offset == move.Offset+1 && next.Key != move.Key: // The broker has lost the seal.
		r.compared = false
		return nil
	}

	next.Offset = r.chain.offsetOf(s, next.Offset)
	r.checkpoint = next
	if r.chain.at(next.Offset) != s { // The reader has passed the seal.
		r.jump()
	}
	return r.apply(entries)
}

// handleNewSeal handles a response with a seal that the chain does not name. Only the first seal of
// a segment ends it, and a reader that has jumped into the segment may have missed that one. No
// record of the response is therefore applied until the broker offsets [from, to) are searched.
func (r *Reader) handleNewSeal(ctx context.Context, res *remoting.PullResult, from, to int64) error {
	s := r.segment
	r.jump()
	err := r.q.findSeal(ctx, r.chain, from, to)
	r.adoptChain()
	if err != nil || !r.compared || r.chain.sealOf(s) == nil {
		return err // A later step continues at the unchanged checkpoint.
	}
	return r.handleMessages(ctx, res) // The end of the segment is known now.
}

// appendEntries appends the records of a message of the current segment.
func (r *Reader) appendEntries(entries []view.Entry, m *message.Message) []view.Entry {
	if hasTag(m, skipTag) || hasTag(m, sealTag) {
		return entries
	}
	s, first := r.segment, len(entries)
	offset, at := s.base+m.QueueOffset, max(m.StoreTimestamp, s.minTime)
	valid := m.CheckCRC() == nil && eachRecord(m.Body, func(record []byte) {
		entries = append(entries, view.Entry{Offset: offset, Time: at, Born: m.BornTimestamp, Data: record})
	})
	annotate(entries[first:], m.Properties)
	if !valid {
		// The view counts an entry without data as unreadable.
		entries = append(entries, view.Entry{Offset: offset, Time: at})
		r.log.cluster.Log.Error("skipping a corrupt message in a system log; its records are lost", "log", r.log.opts.Name,
			"topic", s.Name.Topic, "broker", s.Name.Broker, "queue", s.Name.ID, "offset", m.QueueOffset)
	}
	return entries
}

// apply passes the entries that were read up to r.checkpoint to the view.
func (r *Reader) apply(entries []view.Entry) error {
	stored, err := json.Marshal(bookmark{r.checkpoint, r.segment.key, r.q.starts.text})
	if err != nil {
		return err
	}
	if err := r.log.view.Read(r.q.Number, entries, r.checkpoint.Offset, stored); err != nil {
		return &viewError{err}
	}
	r.syncWithView()
	r.publishProgress()
	return nil
}
