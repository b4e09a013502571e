// Package mirror decides how a bridge keeps the retained messages of two brokers equal.
//
// A Mirror is a state machine without I/O, goroutines or a clock. Its methods are events, which
// carry the time and the local value, and return an Action for the caller to execute.
//
// The remote broker decides the order of changes. A local change that it has not accepted yet will
// replace whatever it has, so until then its values are not retained here. Otherwise its value is
// the newer one. Whenever that order is uncertain, and after each connect, a snapshot of its
// retained messages settles the matter. docs/design/bridges.md explains the design.
package mirror

import (
	"maps"
	"time"

	"github.com/cespare/xxhash/v2"
)

// Topic is a local topic, and what the bridge's rules do with it.
type Topic struct {
	Name    string
	In, Out bool
	TwoWay  bool // it goes out to the remote topic that it comes in from
	Filters int  // the number of remote subscriptions that get its retained message
}

// Local is the state of a topic on this broker.
type Local struct {
	Sum      uint64 // identifies the topic and its value, or is 0 if it has none
	Incoming bool   // the value came in over this bridge
	QoS2     bool
	Pending  bool // the remote broker has yet to accept a change
	Busy     bool // a change or a copy is on its way, even if it has been accepted
}

// isChanging reports whether a local change is in flight, so that a comparison would be premature.
func (l Local) isChanging() bool { return l.Pending || l.Busy }

// Action is what the caller has to do after an event.
type Action byte

// The actions.
const (
	Ignore   Action = iota // do nothing
	Deliver                // publish the incoming message without the RETAIN flag
	Retain                 // publish it with the flag
	Displace               // like Retain, but first keep the local value for Restore
	Copy                   // send the local value, or a deletion if there is none
	Adopt                  // store the value again as one that was published here, then Copy
	Probe                  // subscribe to the topic, and call Absent if that brings nothing
	Clear                  // delete the local value
	Restore                // put the displaced value or deletion back, or Adopt if it was not kept
)

// Phase is the progress of a connection.
type Phase byte

// The phases, in order. A conflict leads back to Draining.
const (
	Draining  Phase = iota // the remote session is sending its backlog; ends with Subscribe
	Snapshot               // it is sending its retained messages; ends with EndSnapshot
	Comparing              // the local values are being scanned; ends with EndScan
	Steady
)

// Doubt is a set of reasons to compare every topic. It lasts until a whole scan has done so.
type Doubt byte

// The reasons. Moved always comes with Lost, and Restored with Stale.
const (
	Lost     Doubt = 1 << iota // the remote broker may lack any value
	Moved                      // it is another broker, so its values are older than those from here
	Stale                      // an operator has intervened, so a missing value was not deleted
	Restored                   // it may hide values from here that are newer than the backup
)

func (d Doubt) includes(other Doubt) bool { return d&other != 0 }

func (d Doubt) without(other Doubt) Doubt { return d &^ other }

// Need is a reason to send the current value of one topic.
type Need byte

// The reasons.
const (
	// Unsure means that the remote broker may lack the value. That loses a conflict.
	Unsure Need = iota + 1
	// Missed means that a change was dropped, or may have been lost. That wins a conflict.
	Missed
)

// Basis is how a remote value is known.
type Basis byte

// The bases. Their order is stored.
const (
	unknown   Basis = iota
	Shown           // the remote broker has sent it
	Accepted        // the remote broker has acknowledged it
	Overruled       // it was sent, but has lost to a local change
	Assumed         // it was shown or accepted, but may be gone
)

// stage says which side has changed a topic last. The stages from cameIn on are remote changes.
type stage byte

const (
	settled   stage = iota
	ahead           // a change from an outage was accepted before the remote backlog had ended
	cameIn          // a remote value was retained
	displaced       // likewise, but it may be older than the local change that it replaced
	cleared         // a remote deletion was applied
)

// record is what is known about one topic.
type record struct {
	sum        uint64 // the remote value, or 0 for none
	acceptedAt int64  // when the last local change was accepted; see Mirror.elapsed
	basis      Basis
	stage      stage
	seen       bool  // the remote broker has sent a message since the last Subscribe
	copies     uint8 // how many of those may have belonged to the snapshot
	outOnly    bool  // the record only prevents a needless copy
	idle       bool  // see Prune
}

// Limits bound the memory of a Mirror. Lowering one does not evict entries.
type Limits struct {
	// Beyond Topics, a remote value is compared only with the local one, and the absence of a value
	// means nothing.
	Topics int
	// Beyond Needs, all values are compared, and further deletions are lost.
	Needs int
}

// crowdedAt returns the number of records from which the table counts as crowded. Records that only
// prevent a copy are then no longer added, and pruning begins. That leaves the other half of the
// table to the records that decide conflicts and deletions.
func (l Limits) crowdedAt() int { return l.Topics / 2 }

// cleanupBatch returns the number of new topics that justify a scan of the whole table. As a
// fixed part of the table, it keeps the cost per topic constant. It is never 0.
func (l Limits) cleanupBatch() int { return l.Topics/8 + 1 }

// maxRefused limits Mirror.refused, which is part of the stored state. At the limit, a random entry
// is replaced, so at worst a value is sent and refused once more.
const maxRefused = 1000

// Mirror is the state of one bridge.
type Mirror struct {
	Limits Limits
	// Unsaved is set when the result of Save changes, apart from its values. The caller resets it.
	Unsaved bool

	topics    map[uint64]record // by the hash of the name
	needs     map[string]Need
	refused   map[uint64]bool // the values that were dropped for good, and are not sent again
	overflows int             // the records that did not fit since the last Subscribe
	// untilPrune is the number of new topics after which another Prune is worth its cost.
	untilPrune int

	doubt     Doubt
	resolving Doubt // the part of doubt that the current scan ends

	session   Session
	phase     Phase
	next      Phase // follows the current scan
	snapshots int   // how many the remote session may be sending, including interrupted ones
	seen      int   // the number of records with that flag
	// The remote broker has not lost its retained messages: it has kept the session, or still shows
	// a value that was published here. Other values prove nothing, because devices repeat them.
	hasData bool

	acceptedAt, calmAt int64 // the latest of each; see elapsed
	epoch              time.Time
}

// Phase returns the phase of the current or last connection.
func (m *Mirror) Phase() Phase { return m.phase }

// Doubts reports whether one of the given reasons applies.
func (m *Mirror) Doubts(d Doubt) bool { return m.doubt.includes(d) }

// isInDoubt reports whether there is any reason to compare every topic.
func (m *Mirror) isInDoubt() bool { return m.doubt != 0 }

// Seen returns the number of topics on which a message has come in since the last Subscribe.
func (m *Mirror) Seen() int { return m.seen }

// get returns the record of a topic. If one may not have fit, it assumes the worst.
func (m *Mirror) get(name string) record {
	r, found := m.topics[xxhash.Sum64String(name)]
	if !found && m.overflows > 0 {
		r.acceptedAt = m.acceptedAt
		r.stage = cameIn
	}
	return r
}

// put stores a record, and reports whether it fits.
func (m *Mirror) put(name string, r record) bool {
	key := xxhash.Sum64String(name)
	if _, found := m.topics[key]; !found {
		if r.outOnly && len(m.topics) >= m.Limits.crowdedAt() {
			return false
		}
		m.untilPrune = max(m.untilPrune-1, 0)
		if len(m.topics) >= m.Limits.Topics && !m.makeRoom() {
			m.overflows++
			return false
		}
	}

	r.idle = false
	m.topics[key] = r
	return true
}

// makeRoom forgets the deleted topics. After a failure, it pauses to spread the cost of the search.
func (m *Mirror) makeRoom() bool {
	batch := m.Limits.cleanupBatch()
	if m.overflows%batch != 0 {
		return false
	}

	maps.DeleteFunc(m.topics, func(_ uint64, r record) bool {
		// The record of an unconfirmed deletion is still needed to recognize a conflict.
		isDeleted := r.sum == 0 && !m.isUnconfirmed(r)
		return r.outOnly || isDeleted
	})
	return len(m.topics)+batch <= m.Limits.Topics
}

func (m *Mirror) updateAll(update func(record) record) {
	for key, r := range m.topics {
		m.topics[key] = update(r)
	}
}

// isUnconfirmed reports whether an older remote value may still follow the last local change. The
// acknowledgment of a change overtakes the messages that the remote broker has queued.
func (m *Mirror) isUnconfirmed(r record) bool { return r.acceptedAt != 0 && r.acceptedAt >= m.calmAt }

// has reports whether the remote broker is known to have a value.
func (r record) has(sum uint64) bool {
	return r.hasShown(sum) || r.hasAccepted(sum)
}

// hasShown reports whether the remote broker is known to have a value because it has sent it.
func (r record) hasShown(sum uint64) bool { return r.basis == Shown && r.sum == sum }

// hasAccepted reports whether it is known to have a value because it has acknowledged it.
func (r record) hasAccepted(sum uint64) bool { return r.basis == Accepted && r.sum == sum }

// remoteChangedLast reports whether the topic's last change came from the remote broker.
func (r record) remoteChangedLast() bool { return r.stage >= cameIn }
