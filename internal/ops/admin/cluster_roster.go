package admin

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// NodeState says whether a node runs, and whether it can be asked.
type NodeState string

// The values of NodeState. docs/rocketmq/nodes.md explains them.
const (
	NodeRunning  NodeState = "running"
	NodeDraining NodeState = "draining"
	NodeStopping NodeState = "stopping"
	NodeImpaired NodeState = "impaired"
	NodeTooOld   NodeState = "old"
	NodeSilent   NodeState = "silent"
	NodeDead     NodeState = "dead"
	nodeStopped  NodeState = "stopped" // never listed
)

// Text returns the state as the commands and the console show it.
func (s NodeState) Text() string {
	if s == NodeTooOld {
		return "too old to answer"
	}
	return string(s)
}

// The values of Event.What for the changes of other nodes.
const (
	eventNodeDied     = "another node died"
	eventNodeStopped  = "another node stopped"
	eventNodeReturned = "another node returned"
)

// nodeTimedOut is the change of a node that was declared dead in only some queues. It is logged,
// but is not an event.
const nodeTimedOut = "another node timed out"

const (
	// overdueAfter is when the next announcement should have arrived.
	overdueAfter = peers.Interval + time.Second
	// staleAfter tolerates the loss of two announcements in a row.
	staleAfter = 3*peers.Interval + time.Second
	// introductionTime is how long a new node is asked although it has not announced itself yet.
	introductionTime = peers.Interval
	// reconnectTime is how long another node may take to be heard again after an outage.
	reconnectTime = 30 * time.Second
	// keepEnded is how long a dead node is listed. A stopped one is remembered as long, so that a
	// late announcement does not bring it back.
	keepEnded = time.Hour
)

// roster joins the announcements of the other nodes with the session log. Only a fence ends a node
// that is in the log, because silence may be the fault of this node or of RocketMQ. The roster has
// no clock, lock or I/O.
type roster struct {
	entries    map[uint64]*rosterEntry // by store.RunOf; see add for the limit
	observedAt time.Time
	deafAt     time.Time // when this node last could not read the session log or the announcements
	deaths     int64     // since startup
	ignored    int64     // how often there was no room for a node
}

// rosterEntry is one run of another node.
type rosterEntry struct {
	record   store.NodeRecord // has only an ID until the session log lists the node
	since    time.Time        // when the entry was added, or record.Fate last changed
	reported bool             // there was an event for its end
	timedOut time.Time        // the last record.TimedOut that was reported

	status      status
	announcedID uint64
	heardAt     time.Time // zero if it has never announced itself
	closed      bool      // it has sent its last announcement
}

// nodeChange is an event about another node.
type nodeChange struct {
	what string
	node NodeRef
}

// add returns the entry for an ID. A full roster forgets the node that ended first. If all of its
// nodes are alive, add returns nil.
func (r *roster) add(id uint64, now time.Time) *rosterEntry {
	if e := r.entries[store.RunOf(id)]; e != nil {
		return e
	}

	if len(r.entries) >= peers.MaxNodes {
		ended := slices.DeleteFunc(slices.Collect(maps.Values(r.entries)), (*rosterEntry).isAlive)
		if len(ended) == 0 {
			r.ignored++
			return nil
		}
		oldest := slices.MinFunc(ended, func(a, b *rosterEntry) int { return a.since.Compare(b.since) })
		delete(r.entries, store.RunOf(oldest.record.ID))
	}

	if r.entries == nil {
		r.entries = map[uint64]*rosterEntry{}
	}
	e := &rosterEntry{record: store.NodeRecord{ID: id}, since: now}
	r.entries[store.RunOf(id)] = e
	return e
}

// hear takes an announcement.
func (r *roster) hear(id uint64, s *status, last bool, now time.Time) {
	if e := r.add(id, now); e != nil {
		e.status, e.announcedID, e.heardAt, e.closed = *s, id, now, last
	}
}

// observe takes the result of ClusterOptions.Peers, and returns what has changed.
func (r *roster) observe(records []store.NodeRecord, current bool, now time.Time) (changes []nodeChange) {
	if !current {
		r.deafAt = now
	}

	alive := map[uint64]store.NodeRecord{}
	for _, rec := range records {
		if rec.Fate == store.NodeAlive {
			alive[store.RunOf(rec.ID)] = rec
		}
	}

	for _, rec := range records {
		// A node may have been fenced and have returned since the last call.
		_, isBack := alive[store.RunOf(rec.ID)]
		if rec.Fate != store.NodeAlive && (!isBack || !rec.Fenced.Before(r.observedAt)) {
			changes = append(changes, r.noteFence(rec, now)...)
		}
	}
	for _, rec := range alive {
		changes = append(changes, r.noteAlive(rec, now)...)
	}

	for run, e := range r.entries {
		_, isListed := alive[run]
		switch {
		// An impaired node leaves the log in the same way, and its announcement may come later.
		case e.state(now) == nodeStopped && !e.reported && (e.status.Stopping || !e.isFresh(now)):
			e.reported = true
			changes = append(changes, nodeChange{eventNodeStopped, e.ref(now)})
		// A node that dies before its first heartbeat never gets a fence.
		case current && !isListed && e.record.Seen.IsZero() && e.state(now) == NodeRunning && now.Sub(e.heardAt) > overdueAfter:
			delete(r.entries, run)
		case isListed || e.isFresh(now):
		// An impaired node has left the log, so its announcements are its only heartbeats.
		case e.state(now) == NodeImpaired && now.Sub(r.deafAt) > reconnectTime:
			e.record.Fate, e.since = store.NodeDead, now
			changes = append(changes, r.noteDeath(e, now))
		// A log that has lost records, or was reloaded from a snapshot, omits how a node ended.
		case e.isAlive() && current, !e.isAlive() && now.Sub(e.since) > keepEnded:
			delete(r.entries, run)
		}
	}

	r.observedAt = now
	return changes
}

// noteFence reports a death only if this node has seen the other one alive in the log. Any other
// fence is history.
func (r *roster) noteFence(rec store.NodeRecord, now time.Time) []nodeChange {
	e := r.entries[store.RunOf(rec.ID)]
	if e == nil || !e.isAlive() || e.record.ID != rec.ID {
		return nil
	}

	if e.closed { // It stopped cleanly, but its own fence did not reach the log.
		rec.Fate = store.NodeLeft
	}
	wasListed := !e.record.Seen.IsZero()
	e.record, e.since = rec, now
	e.reported = rec.Fenced.IsZero() // Nobody here saw how it ended, so there is nothing to report.
	if rec.Fate != store.NodeDead || !wasListed {
		return nil
	}
	return []nodeChange{r.noteDeath(e, now)}
}

func (r *roster) noteDeath(e *rosterEntry, now time.Time) nodeChange {
	e.reported = true
	r.deaths++
	return nodeChange{eventNodeDied, e.ref(now)}
}

func (r *roster) noteAlive(rec store.NodeRecord, now time.Time) (changes []nodeChange) {
	e := r.add(rec.ID, now)
	if e == nil {
		return nil
	}

	if !e.isAlive() {
		e.since = now
	}
	if e.reported {
		changes = []nodeChange{{eventNodeReturned, NodeRef{ID: PeerName(rec.ID), Name: e.status.Name}}}
	}
	e.record, e.reported = rec, false

	// A later heartbeat shows that the timeout was not the beginning of a death.
	if at := rec.TimedOut; at.After(e.since) && at.After(e.timedOut) && rec.Seen.After(at) {
		e.timedOut = at
		changes = append(changes, nodeChange{nodeTimedOut, e.ref(now)})
	}
	return changes
}

// list returns copies of the entries, with the live nodes first, and otherwise by name.
func (r *roster) list(now time.Time) (all []rosterEntry) {
	for _, e := range r.entries {
		if e.state(now) != nodeStopped {
			all = append(all, *e)
		}
	}
	slices.SortFunc(all, func(a, b rosterEntry) int {
		return cmp.Or(
			cmp.Compare(a.record.Fate, b.record.Fate), cmp.Compare(a.status.Name, b.status.Name), cmp.Compare(a.record.ID, b.record.ID))
	})
	return all
}

func (e *rosterEntry) isAlive() bool { return e.record.Fate == store.NodeAlive }

func (e *rosterEntry) isFresh(now time.Time) bool { return now.Sub(e.heardAt) < staleAfter }

// isAnnouncing reports whether the status describes the node as it is now.
func (e *rosterEntry) isAnnouncing(now time.Time) bool {
	return e.isFresh(now) && (e.isAlive() || e.status.isImpaired())
}

// id prefers the ID under which the node expects requests.
func (e *rosterEntry) id(now time.Time) uint64 {
	if e.isAnnouncing(now) {
		return e.announcedID
	}
	return e.record.ID
}

func (e *rosterEntry) ref(now time.Time) NodeRef {
	return NodeRef{ID: PeerName(e.id(now)), Name: e.status.Name}
}

func (e *rosterEntry) state(now time.Time) NodeState {
	switch {
	case e.status.isImpaired() && (e.isFresh(now) || e.record.Fate == store.NodeLeft):
		return NodeImpaired
	case e.record.Fate == store.NodeDead:
		return NodeDead
	case e.record.Fate == store.NodeLeft:
		return nodeStopped
	case !e.record.Supports(store.FeatureChannel):
		return NodeTooOld
	case !e.isFresh(now):
		return NodeSilent
	case e.status.Stopping:
		return NodeStopping
	case e.status.Drain != nil:
		return NodeDraining
	}
	return NodeRunning
}

const tooOldToAnswer = "it is too old to answer"

// obstacle returns why the node is not expected to answer, or "". channelErr is the result of this
// node's store.Channel.Err.
func (e *rosterEntry) obstacle(channelErr error, now time.Time) string {
	switch state := e.state(now); {
	case state == NodeDead:
		return "it was declared dead because its heartbeats timed out"
	case state == nodeStopped || e.closed:
		return "it has stopped"
	case state == NodeTooOld:
		return tooOldToAnswer
	case e.isFresh(now):
		return ""
	case channelErr != nil:
		return "this node cannot hear it: " + channelErr.Error()
	case now.Sub(e.since) < introductionTime:
		return ""
	case e.heardAt.IsZero():
		return "it has not announced itself, so it is still starting or cannot use the nodes' topic in RocketMQ"
	}
	return "no announcement has arrived from it for " + seconds(now.Sub(e.heardAt))
}
