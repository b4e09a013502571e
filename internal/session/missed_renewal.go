package session

import (
	"fmt"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file holds what package renewal needs to know about a stored session.

// MissedAtMost is like Manager.Missed, for a caller that moves the session past all other messages.
// It ignores the permissions of a subscription that may currently read nothing, because a mistake
// in an ACL file would otherwise discard the backlogs of a whole fleet. Delivery checks them again.
func MissedAtMost(log store.Log, s *Stored) (*Missed, error) {
	for _, sub := range s.subs.all {
		if filters, _ := sub.narrow(s.origin, s.anyOf...); len(filters) == 0 || sub.p2p() {
			sub.Only = nil
		}
	}
	return newMissed(log, s)
}

// Resends returns the in-flight packets in the order in which the session resends them.
func (p *Stored) Resends() []store.Inflight { return orderForResend(p.Session) }

// Extent returns where the session resumes reading, and where those queues ended when p was
// created. It omits the queues that are gone, and fails if one is unavailable. It may block.
func (p *Missed) Extent() (from cursor.List, ends []store.Position, err error) {
	for _, filter := range p.watched {
		if cursor.AnyUnavailable(p.store, p.store.Queues(filter), p.ends) {
			return nil, nil, fmt.Errorf("a broker with messages for %.200q is not responding: %w", filter, store.ErrUnavailable)
		}
	}

	for _, c := range p.cursors {
		i := slices.IndexFunc(p.ends, func(end store.Position) bool { return end.Queue == c.Queue })
		if i < 0 {
			continue
		}
		at, err := cursor.Locate(p.store, c)
		if err != nil {
			return nil, nil, err
		}
		from, ends = append(from, cursor.Cursor{Queue: at.Queue, Next: at.Offset}), append(ends, p.ends[i])
	}
	return from, ends, nil
}
