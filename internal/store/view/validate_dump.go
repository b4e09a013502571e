package view

import (
	"cmp"
	"errors"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

var (
	errNoWill     = errors.New("a will is due, but the session has none")
	errDuplicate  = errors.New("an entry is duplicated or out of order")
	errNotStarted = errors.New("an in-flight QoS 2 message is above the highest started position")
)

// validate returns an error if no sequence of changes could have produced this session. If a
// session is valid, Load returns it exactly as it was stored.
func (w *sessionState) validate() error {
	s := &w.session
	switch {
	case tooLong(s.Client), slices.ContainsFunc(s.Subscriptions, func(s store.Subscription) bool { return tooLong(s.Filter) }):
		return errNameTooLong
	case w.head.WillDue != 0 && s.Will == nil:
		return errNoWill
	case !isIncreasing(s.Subscriptions, func(s *store.Subscription) string { return s.Filter }),
		!isIncreasing(s.Received, func(id *uint16) uint16 { return *id }),
		!isIncreasing(s.Pending, func(r *store.Intent) uint16 { return r.PacketID }),
		!isIncreasing(s.Sent2, func(p *store.Position) store.Queue { return p.Queue }),
		!slices.IsSortedFunc(w.qos2, outgoingQoS2.compare):
		return errDuplicate
	case slices.Contains(s.Received, 0), slices.ContainsFunc(s.Pending, func(r store.Intent) bool { return r.PacketID == 0 }):
		return errPacketID
	}
	return w.validateInflight()
}

// validateInflight validates the session's in-flight outgoing messages.
func (w *sessionState) validateInflight() error {
	if !uniqueIDs(w.progress.inflight, func(in *store.Inflight) uint16 { return in.PacketID }) ||
		!uniqueIDs(w.qos2, func(e *outgoingQoS2) uint16 { return e.PacketID }) {
		return errPacketID
	}
	for i := range w.progress.inflight {
		if w.progress.inflight[i].QoS != 1 {
			return errQoS
		}
	}
	for i := range w.qos2 {
		e := &w.qos2[i]
		switch {
		case e.QoS != 2:
			return errQoS
		case tooLong(e.Group):
			return errNameTooLong
		case e.Group == "" && !e.Retained && !w.hasStarted(e.At):
			return errNotStarted
		}
	}
	return nil
}

// hasStarted reports whether p is at or below the Sent2 position of its queue.
func (w *sessionState) hasStarted(p store.Position) bool {
	i, ok := slices.BinarySearchFunc(w.session.Sent2, p.Queue, func(o store.Position, q store.Queue) int { return cmp.Compare(o.Queue, q) })
	return ok && p.Offset <= w.session.Sent2[i].Offset
}

// isIncreasing reports whether the keys of list are strictly increasing.
func isIncreasing[T any, K cmp.Ordered](list []T, key func(*T) K) bool {
	for i := 1; i < len(list); i++ {
		if key(&list[i-1]) >= key(&list[i]) {
			return false
		}
	}
	return true
}
