package retaindb

import (
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A device's will and its birth message take turns as the retained message of one topic. If only
// the smaller one fitted, the device would be shown as offline, or as online, for good. Their
// payloads may therefore exceed the limit on bytes and the user's share of it. A new topic still
// needs room for itself.

const (
	// The recent excess of all status messages is at most one part in statusParts of the limit.
	statusParts = 16
	// No excess is granted beyond statusCeiling times the limit. That leaves room for a view that
	// concurrent publishes have taken well past a small limit.
	statusCeiling = 2
)

// Status describes a will or a birth message. It is zero for any other message.
type Status struct {
	connection uint64
	content    int64 // the part of Item.Size that the client chooses freely
}

// StatusOf returns the Status of m.
func StatusOf(m *store.Message) Status {
	if !m.Birth && !m.IsClientWill() {
		return Status{}
	}
	return Status{m.WillID, int64(len(m.Payload) + len(m.Forward))}
}

// Admit checks whether a message may be retained, replacing any existing one. It returns
// store.ErrQuota if the message does not fit, or the error from reading the database. A message
// that is no larger than the one it replaces always fits.
func (q *Quota) Admit(it Item) error {
	refusal := q.admitWithinLimits(it)
	if it.Status.content == 0 || !errors.Is(refusal, store.ErrQuota) {
		return refusal
	}

	need, _, err := q.growth(it)
	if err != nil || need.bytes <= 0 {
		return err
	}
	if need.topics > 0 {
		need.bytes = it.Status.content
		if err := q.admitWithinLimits(Item{Topic: it.Topic, User: it.User, Size: it.Size - need.bytes}); err != nil {
			return err
		}
	}
	_, used := q.Totals()
	c := fair.Claim{User: it.User, Topic: it.Topic, Connection: it.Status.connection, Bytes: need.bytes}
	if !q.statuses.Take(c, q.Bytes/statusParts, statusCeiling*q.Bytes-used) {
		return refusal
	}
	return nil
}
