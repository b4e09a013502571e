package view

import (
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Loss describes the records that are missing from a log that holds both messages and changes.
// Their topics and clients are unknown.
type Loss struct {
	MessagesBelow int64 // the offset after the last lost message, or 0
	// ChangesFrom is the first lost offset that the view does not reflect, or math.MaxInt64.
	ChangesFrom int64
	QueuesQoS0  bool // see store.Log
}

// EachAffected calls f for the sessions and groups that may have lost a message or a change.
func (l Loss) EachAffected(r pebble.Reader, f func(name string)) error {
	groups, err := Groups(r)
	if err != nil {
		return err
	}
	for i := range groups {
		if g := &groups[i]; l.isBehind(g.Cursor) || slices.ContainsFunc(g.Outstanding, l.mayBeLost) {
			f(g.Filter)
		}
	}

	return EachSession(r, func(s *store.Session) error {
		mayHaveChanged, err := l.MayHaveChanged(r, s)
		isAffected := mayHaveChanged || l.mayHaveLostMessage(s)
		if isAffected && store.KindOf(s.Client) != store.KindEvent {
			f(s.Client)
		}
		return err
	})
}

func (l Loss) mayBeLost(p store.Position) bool { return p.Offset < l.MessagesBelow }

// isBehind reports whether a reader at the given position has yet to pass the lost messages. The
// log has a single queue, and a reader without a position starts at its beginning.
func (l Loss) isBehind(at []store.Position) bool {
	return l.MessagesBelow > 0 && (len(at) == 0 || l.mayBeLost(at[0]))
}

// mayHaveLostMessage reports whether a lost message may have been in the backlog of s, in its
// imported backlog, or in flight to it.
func (l Loss) mayHaveLostMessage(s *store.Session) bool {
	ended := s.Ended()
	for sub := range s.Filters() {
		// A backlog begins at the cursor or at the subscription's start, whichever is later.
		start, _ := ended.BacklogStart(sub.Start, sub.Since)
		if (sub.QoS > 0 || l.QueuesQoS0) && l.isBehind(s.Cursor) && l.isBehind(start) {
			return true
		}
	}
	if imported, ok := s.Imported(); ok && imported.From < l.MessagesBelow {
		return true
	}
	// A released QoS 2 message has arrived, and is never sent again.
	return slices.ContainsFunc(s.Inflight, func(in store.Inflight) bool { return !in.Released && l.mayBeLost(in.At) })
}

// MayHaveChanged reports whether a session is known to have been connected at or after a lost
// change.
func (l Loss) MayHaveChanged(r pebble.Reader, s *store.Session) (bool, error) {
	if l.ChangesFrom == math.MaxInt64 {
		return false, nil
	}
	w, err := read(r, s.Client)
	return w != nil && (w.head.Connected || w.progress.at >= l.ChangesFrom), err
}

// Refound makes a group accept a store.GroupProgress change with the given subscription. If the
// change that created the group is lost, a later member appears to be its founder.
func (t *Txn) Refound(sub *store.Subscription) error {
	g, err := t.group(sub.Filter)
	if err != nil || g == nil {
		return err
	}
	g.founded = sub.Start
	return t.putGroup(sub.Filter, g)
}
