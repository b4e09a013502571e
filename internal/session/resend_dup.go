package session

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// mayHaveSentLocked reports whether an earlier connection may have sent the message at p.
func (r *resender) mayHaveSentLocked(p store.Position) bool { return p.Below(r.dupBelow) }

// sentUpToLocked returns, per queue, the offset below which this connection or an earlier one may
// have sent messages. Messages below that offset are redelivered with DUP set. next is the cursor
// that is about to be stored. The result is nil if no message at or after that cursor was sent.
func (r *resender) sentUpToLocked(next []store.Position) []store.Position {
	v := r.out.cursors.Positions(r.out.env.opts.Router.Done)
	placed := len(v)
	for _, p := range r.dupBelow {
		i := slices.IndexFunc(v, func(at store.Position) bool { return at.Queue == p.Queue })
		if i >= 0 {
			v[i].Offset = max(v[i].Offset, p.Offset)
		} else {
			v = append(v, p) // this connection has no position in the queue
		}
	}

	// One queue is enough. In a queue without a position, any message may be read again.
	ahead := len(v) > placed
	for i := range placed {
		ahead = ahead || next[i].Below(v)
	}
	if !ahead {
		return nil
	}
	return v
}

// hasEndsToFindLocked reports whether findUnknownEnds should run now. After a failure it waits for
// the retry, or every page from the other queues would be preceded by a lookup that times out.
func (r *resender) hasEndsToFindLocked() bool {
	return !r.out.hasEnded() && !r.state.get().retrying && slices.ContainsFunc(r.dupBelow,
		func(end store.Position) bool { return end.Offset == store.UnknownEnd })
}

// findUnknownEnds resolves the entries of dupBelow whose offset is store.UnknownEnd. It asks the
// store where each of those queues ended when this connection started. Until that lookup succeeds,
// all messages from the queue are sent with DUP, even on later connections. Errors do not end the
// connection, because an unnecessary DUP flag is the only cost.
func (r *resender) findUnknownEnds() {
	r.out.mu.Lock()
	// a copy, because deliveries read dupBelow concurrently
	ends, began := slices.Clone(r.dupBelow), r.out.acceptedAt
	r.out.mu.Unlock()

	failed := false
	for i, end := range ends {
		if end.Offset != store.UnknownEnd {
			continue
		}
		if offset, err := r.out.env.endAfter(end.Queue, began); err == nil {
			ends[i].Offset = offset
		} else {
			failed = true
		}
	}

	r.out.mu.Lock()
	defer r.out.mu.Unlock()
	r.dupBelow = ends
	if failed { // once the session has caught up, nothing else would repeat the lookup
		r.retryLaterLocked(store.ErrUnavailable)
	}
}
