package sessionlog

import "time"

// Another node's connect record can be accepted while this node's own is on its way. That has two
// possible causes, which look the same in the log:
//
//   - This node's write was slow, and the client has moved on. A retry would end its newer
//     connection, and might delete the session that it has started there.
//   - This node's reads were slow, and the other connection is the older one. Without a retry, that
//     connection would stay, and its session would survive a Clean Start.
//
// The store time of the other record tells them apart. It decides only whether this node writes
// another record, and never whether a record is accepted.

// noteRival is called when ch.head shows that another node has accepted a connection of the client.
// transient means that the other connection has no stored session.
func (w *writer) noteRival(ch *chain, transient bool, e *effects) {
	j := ch.request
	if ch.role != roleConnecting || j.askedAt.IsZero() || !w.whenStoredLocked(ch.q, ch.head.versionTime()).After(j.askedAt) {
		return
	}
	j.overtaken = true // advanceConnectLocked retries only for a client that is still there

	// An announced connection has had its CONNACK, so it is older than one that has waited for its
	// record. A transient rival may have been announced too, long before its record was stored.
	// Between two such connections, the order of their first records decides.
	isAnnounced := j.done == nil && !j.abandoned
	if isAnnounced && j.principal == ch.head.principal && (!transient || j.rejected) {
		w.yieldConnect(ch, e)
	}
}

// roundTrip is the way of one of this node's heartbeats through the log.
type roundTrip struct {
	appended, read time.Time // by Options.Now
	stored         int64     // by the broker's clock, in Unix milliseconds
}

// whenStoredLocked converts a store time of queue q to Options.Now. It assumes that the broker's
// clock agrees with this node's, as far as the last heartbeat allows that. The error is therefore
// at most the difference between the clocks, and at most a round trip. mu must be held.
func (w *writer) whenStoredLocked(q int, stored int64) time.Time {
	stored++ // the broker has rounded it down, and a late result deletes nothing
	at := time.UnixMilli(stored)
	if w.opts.Clock != nil {
		at = w.opts.Now().Add(at.Sub(w.opts.Clock()))
	}

	trip := w.local[q].lastHeartbeat
	since := time.Duration(stored-trip.stored) * time.Millisecond
	switch earliest, latest := trip.appended.Add(since), trip.read.Add(since); {
	case trip.stored == 0:
	case at.Before(earliest):
		return earliest
	case at.After(latest):
		return latest
	}
	return at
}
