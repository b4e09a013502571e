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
}

// EachAffected calls f for the sessions and groups that may have lost a message or a change.
func (l Loss) EachAffected(r pebble.Reader, f func(name string)) error {
	isLost := func(p store.Position) bool { return p.Offset < l.MessagesBelow }
	isBehind := func(cursor []store.Position) bool {
		return l.MessagesBelow > 0 && (len(cursor) == 0 || isLost(cursor[0]))
	}
	groups, err := Groups(r)
	if err != nil {
		return err
	}
	for i := range groups {
		if g := &groups[i]; isBehind(g.Cursor) || slices.ContainsFunc(g.Outstanding, isLost) {
			f(g.Filter)
		}
	}
	return EachSession(r, func(s *store.Session) error {
		affected, err := l.MayHaveChanged(r, s)
		ended := s.Ended()
		for sub := range s.Filters() {
			start, _ := ended.BacklogStart(sub.Start, sub.Since)
			affected = affected || (sub.QoS > 0 && isBehind(s.Cursor) && isBehind(start))
		}
		if imported, ok := s.Imported(); ok && imported.From < l.MessagesBelow {
			affected = true
		}
		affected = affected || slices.ContainsFunc(s.Inflight, func(in store.Inflight) bool { return !in.Released && isLost(in.At) })
		if affected && store.KindOf(s.Client) != store.KindEvent {
			f(s.Client)
		}
		return err
	})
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
