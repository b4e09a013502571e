package bridge

import (
	"bytes"
	"maps"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The acknowledgment of a local change overtakes the messages that the remote broker has queued
// for the bridge. A retained message that comes in afterward is usually newer than that change, so
// it is retained. But it may be older, unless the remote broker has been calm in between. Another
// snapshot then shows which value the remote broker has. If it shows none, No Local is hiding the
// bridge's own value, so the relay restores that value from a copy.

// maxDisplacedBytes limits the copies. At the limit, a hidden value is cleared here instead.
const maxDisplacedBytes = 2 << 20

// conflicts tracks the local changes of two-way topics that an older remote value may follow.
type conflicts struct {
	// When the remote broker accepted the change, by the hash of the topic. With maxValues
	// entries, every topic counts as unconfirmed.
	acceptedAt map[uint64]time.Time
	confirmAt  time.Time // when to test whether the remote broker is calm, or zero

	// The topics whose last change came in, by their hash, and whether it was a deletion. With
	// maxValues entries, a random one is replaced.
	cameIn map[uint64]bool

	displaced map[string]*store.Message // the local values that such remote values have replaced
	bytes     int
}

func (c *conflicts) noteAccepted(name string, now time.Time) {
	if c.forgetDisplaced(name); len(c.acceptedAt) < maxValues {
		c.acceptedAt[xxhash.Sum64String(name)] = now
	}
}

func (c *conflicts) isUnconfirmed(key uint64) bool {
	_, found := c.acceptedAt[key]
	return found || len(c.acceptedAt) == maxValues
}

func sizeOfCopy(m *store.Message) int {
	return len(m.Topic) + len(m.Payload) + len(m.Forward) + session.DeliveryOverhead
}

func (c *conflicts) forgetDisplaced(name string) {
	if m := c.displaced[name]; m != nil {
		c.bytes -= sizeOfCopy(m)
		delete(c.displaced, name)
	}
}

// confirmChanges forgets the accepted changes that no older remote value can follow anymore.
func (r *relay) confirmChanges() {
	for c := &r.conflicts; len(c.acceptedAt) > 0 && !r.resync.draining; c.confirmAt = (time.Time{}) {
		if c.confirmAt.IsZero() {
			c.confirmAt = r.now.Add(calmInterval)
		}
		if !r.wasCalm(c.confirmAt) {
			return
		}
		maps.DeleteFunc(c.acceptedAt, func(_ uint64, at time.Time) bool { return at.Before(r.remote.calmAt) })
	}
}

// noteReplacing is called before a remote value or deletion replaces a topic's retained message.
func (r *relay) noteReplacing(name string, key uint64, payload []byte) {
	c := &r.conflicts
	makeRoom(c.cameIn, maxValues)
	c.cameIn[key] = len(payload) == 0
	unconfirmed := c.isUnconfirmed(key)
	if r.resync.again = r.resync.again || unconfirmed; !unconfirmed || len(payload) == 0 {
		c.forgetDisplaced(name)
		return
	}
	rec, err := r.findRetained(name)
	if err != nil || len(rec.Payload) == 0 || r.Session.IsIncoming(rec) {
		return
	}
	m := &store.Message{
		Topic: strings.Clone(name), Payload: bytes.Clone(rec.Payload), Forward: bytes.Clone(rec.Forward), QoS: rec.QoS, Retain: true,
		Origin: rec.Origin, Expires: rec.Expires, Publisher: rec.Publisher,
	}
	if c.forgetDisplaced(name); c.bytes+sizeOfCopy(m) <= maxDisplacedBytes {
		c.displaced[m.Topic], c.bytes = m, c.bytes+sizeOfCopy(m)
	}
}

// resolveCrossing clears the RETAIN flag of m if a remote change has replaced it here. That happens
// if the two were stored at the same time, so that the relay had not seen m. The sides would
// otherwise swap their values. It returns false while the store has yet to decide their order.
func (r *relay) resolveCrossing(m *message) (resolved bool) {
	if m.change == "" || !m.Retain || m.own {
		return true
	}
	key := xxhash.Sum64String(m.change)
	deleted, found := r.conflicts.cameIn[key]
	if !found {
		return true
	}
	for _, name := range r.inbox.retained {
		if name == m.change {
			return false
		}
	}
	switch current, err := r.findRetained(m.change); {
	case err != nil:
		r.resync.again = true
	case r.Session.IsIncoming(current) || deleted && len(current.Payload) == 0 && m.Length > 0:
		m.Retain = false
		return true
	}
	delete(r.conflicts.cameIn, key)
	return true
}

// mayBeOutdated reports whether p may repeat a QoS 1 change that preceded the current value. If
// that came with QoS 2, it is not going to be repeated. The caller leaves the decision to a
// snapshot, so the result is false if a snapshot cannot show the change.
func (r *relay) mayBeOutdated(p *mqtt.Publish, name string) bool {
	if !p.Dup || p.QoS != 1 || r.in.countRetaining(string(p.Topic)) == 0 || len(p.Payload) == 0 && !r.findsDeletions() {
		return false
	}
	current, err := r.findRetained(name)
	return err == nil && current.QoS == 2 && r.Session.IsIncoming(current)
}

// withdrawValue removes a retained message that the remote broker does not show. If the store
// fails, the next snapshot leads here again.
func (r *relay) withdrawValue(name string) {
	switch m := r.conflicts.displaced[name]; {
	case m == nil && r.Session.ClearRetained(name) == nil:
		r.retained.setValue(name, nil, basisShown)
	case m != nil && r.Session.RestoreRetained(m) == nil:
		r.retained.setValue(name, m.Payload, basisAccepted)
		r.conflicts.forgetDisplaced(name)
	default:
		r.resync.again = true
	}
}
