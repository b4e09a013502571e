package session

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/will"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

// The errors of a rewind, in addition to ErrRewindTime and the store's errors.
var (
	ErrNoRecipient = errors.New("no such persistent session or group")
	ErrNoBacklog   = errors.New("the session has no subscription of its own with QoS 1 or 2")
	ErrWillPending = errors.New("the client's node has just stopped, and a rewind would cancel its will")
)

// RewindGroup moves the group "$share/name/filter" to a time, and returns that time. The to
// argument is "now", or has the form that parseSince accepts.
func (m *Manager) RewindGroup(ctx context.Context, name, to string) (time.Time, error) {
	t, err := m.newRewindTarget(to)
	if err != nil {
		return time.Time{}, err
	}
	_, filter, shared, err := topic.ParseShare(name)
	if err != nil || !shared || !topic.ValidFilter(filter) {
		return time.Time{}, ErrNoRecipient
	}
	if err := t.locate(ctx, []string{filter}); err != nil {
		return time.Time{}, err
	}
	found, err := m.groups.Rewind(ctx, &store.GroupRewind{Filter: name, To: t.byFilter[filter], Since: t.since})
	if err == nil && !found {
		err = ErrNoRecipient
	}
	return t.wallTime(m.opts.Clock), err
}

// RewindSession is RewindGroup for a persistent session. It takes the session over like a new
// connection, from any node, and leaves it as if its client had been offline since that time.
func (m *Manager) RewindSession(ctx context.Context, id, to string) (time.Time, error) {
	t, err := m.newRewindTarget(to)
	if err != nil {
		return time.Time{}, err
	}
	// The checks and the search come first, so that the client is disconnected only briefly.
	s, err := m.loadForRewind(id)
	if err == nil {
		err = t.locate(ctx, filtersToRewind(s))
	}
	if err != nil {
		return time.Time{}, err
	}
	own, _, err := m.evict(ctx, id)
	if err != nil {
		return time.Time{}, err
	}
	defer m.forget(own)
	const attempts = 5 // the client may reconnect to another node before the changes are stored
	for range attempts {
		err = m.takeAndRewind(ctx, id, t)
		if !errors.Is(err, store.ErrTakenOver) {
			break
		}
	}
	return t.wallTime(m.opts.Clock), err
}

func (m *Manager) loadForRewind(id string) (*store.Session, error) {
	s, err := m.opts.Store.Load(id)
	switch {
	case err != nil:
		return nil, err
	case s == nil || s.Expiry == 0 || m.isExpired(s) || s.Principal == store.Importing || s.Kind().IsHidden():
		return nil, ErrNoRecipient
	case len(filtersToRewind(s)) == 0:
		return nil, ErrNoBacklog
	case s.Will != nil && s.WillAt != 0 && (s.Stopped || s.Connected) && s.WillAt <= m.now()+m.opts.WillGrace.Milliseconds():
		return nil, ErrWillPending
	}
	return s, nil
}

// filtersToRewind lists the subscriptions whose messages wait in the log for this session.
func filtersToRewind(s *store.Session) (filters []string) {
	for stored := range s.Filters() {
		if sub := subscriptionOf(stored); sub.share == "" && sub.QoS > 0 {
			filters = append(filters, sub.Filter)
		}
	}
	if imported, ok := s.Imported(); ok {
		filters = append(filters, imported.Topic)
	}
	return filters
}

func (m *Manager) takeAndRewind(ctx context.Context, id string, t *rewindTarget) error {
	before, err := m.loadForRewind(id)
	if err != nil {
		return err
	}
	// Connect cancels a will that is waiting for its delay, so it has to set that will again.
	connect := &store.Change{Kind: store.Connect, Client: id, Principal: before.Principal, Expiry: before.Expiry}
	now, willAt := m.now(), before.WillAt
	if before.Will != nil && before.ConnectedElsewhere {
		willAt = now + 1000*int64(will.Delay(before.Will, before.Expiry))
	}
	if willAt > now {
		connect.Will = before.Will
	}
	s, err := m.connectOver(before, connect)
	if err != nil {
		return err
	}
	if s == nil { // the session has just ended, and Connect has started an empty one
		m.groups.Forget(before)
		return cmp.Or(m.change(&store.Change{Kind: store.Remove, Client: id}), ErrNoRecipient)
	}
	s.ExpiresAt, s.WillAt, s.Stopped = before.ExpiresAt, 0, before.Stopped
	if connect.Will != nil {
		s.WillAt = willAt
	}
	t.discoverQueues(s)
	// The subscriptions may have changed since the search. Voiding Sent2 is the only step that a
	// full disk refuses, so it precedes the others.
	err = t.locate(ctx, filtersToRewind(s))
	if err == nil {
		err = m.changeAll(append(voidSent2From(s, slices.Concat(slices.Collect(maps.Values(t.byFilter))...)), s.StaleMarks()...))
	}
	var changes []store.Change
	if err == nil {
		changes, err = t.skipRenewed(ctx, s)
	}
	if err == nil {
		changes = slices.Concat(changes, t.moveSubscriptions(s), t.settleInflight(s))
	}
	return cmp.Or(err, m.changeAll(append(changes, *m.restoringDetach(s))))
}

// voidSent2From returns the changes that let the session get its QoS 2 messages again, if it reads
// from the given positions.
func voidSent2From(s *store.Session, from []store.Position) (changes []store.Change) {
	for _, at := range s.ValidSent2() {
		if cursor.Has(from, at.Queue) && !at.Below(from) {
			changes = append(changes, subscribing(s.Client, store.VoidSent2(at)))
		}
	}
	return changes
}

// skipRenewed returns the change that removes the messages before the target from a renewed
// backlog, and notes those in flight. Their positions do not show that, because the carriers are
// younger than their messages.
func (t *rewindTarget) skipRenewed(ctx context.Context, s *store.Session) ([]store.Change, error) {
	b, _ := s.Imported()
	if b.Size == 0 {
		return nil, nil
	}
	// A message that came from an import has no time, and is kept unless a later one is skipped.
	isOlder := func(rec *store.Record) bool { return rec.Order.Time != 0 && rec.Order.Time < t.since }

	t.renewed = map[store.Position]bool{}
	for _, in := range s.Inflight {
		if in.Released || in.At.Queue != b.Queue {
			continue
		}
		rec, err := carrier.Get(t.log, in.At)
		if err != nil && !errors.Is(err, store.ErrExpired) {
			return nil, err
		}
		t.renewed[in.At] = rec.Carried && isOlder(&rec)
	}

	for wrapped, err := range b.Scan(t.log).Records(ctx) {
		var rec store.Record
		if err == nil {
			rec, err = carrier.Unwrap(t.log, wrapped)
		}
		if err != nil && !errors.Is(err, store.ErrExpired) {
			return nil, err
		}
		if rec.Order.Time >= t.since {
			break
		}
		if isOlder(&rec) {
			b.From = wrapped.Offset + 1
		}
	}
	return []store.Change{subscribing(s.Client, b.Subscription())}, nil
}

// moveSubscriptions moves s.Cursor, and returns the changes that make the subscriptions start at
// the target.
func (t *rewindTarget) moveSubscriptions(s *store.Session) (changes []store.Change) {
	if imported, ok := s.Imported(); ok {
		s.Cursor = cursor.Replace(s.Cursor, t.byFilter[imported.Topic]...)
	}
	for sub := range s.Filters() {
		if to, moves := t.byFilter[sub.Filter]; moves {
			s.Cursor = cursor.Replace(s.Cursor, to...)
			sub.Start, sub.Since = cursor.Replace(sub.Start, to...), t.since
			changes = append(changes, subscribing(s.Client, *sub))
		}
	}
	return changes
}

// settleInflight ends the unacknowledged deliveries that the rewind skips. The others are still
// resent [MQTT-4.4.0-1], except that a bridge or webhook gets its QoS 1 messages only in order.
func (t *rewindTarget) settleInflight(s *store.Session) (changes []store.Change) {
	imported, _ := s.Imported()
	s.Inflight = slices.DeleteFunc(s.Inflight, func(in store.Inflight) bool {
		if in.Group != "" || in.Retained {
			return false
		}
		if in.QoS == 2 && !in.Released && t.skips(in.At) {
			// Without a PUBREL, the client might keep the packet ID [MQTT-4.3.3-10].
			changes = append(changes, store.Change{Kind: store.Pubrec, Client: s.Client, Inflight: []store.Inflight{in}})
		}
		// A message that was imported as in flight is not read again; see carrier.WasSent.
		isReread := in.At.Queue != imported.Queue || in.At.Offset >= imported.To
		return t.skips(in.At) || (s.Kind().IsConsumer() && isReread)
	})
	return changes
}
