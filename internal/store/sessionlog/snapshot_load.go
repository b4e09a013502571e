package sessionlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// A node with an empty state reads a queue in three passes. It searches the end of the log for the
// latest snapshot, loads the chunks, and then replays the records that follow the begin record. The
// reader follows these jumps by calling Next after every Read. If a pass fails, the node reads the
// log from its start instead, and loads the first complete snapshot that it finds.

// firstWindow is the number of offsets that the search for a snapshot covers initially. That is
// usually enough, because every heartbeat names the latest snapshot.
const firstWindow = 32

// Seek tells the Core where queue q ends, so that it can search for the latest snapshot. Call
// it once the bookmark has been verified, and after Rebuild. It may change Next. Without Seek, a
// node reads every record after its offset.
func (c *Core) Seek(q int, end int64) error {
	qu := &c.queues[q]
	return qu.update(func() error {
		s := &qu.snapshots
		// A skip discards the view. Without a bookmark, the log may have lost records that only the
		// view still has. An unsynced node loads the first snapshot that it reads anyway.
		hasVerifiedState := s.status == synced && qu.bookmark != nil
		switch {
		case s.skipAttempts > 0 && hasVerifiedState && !qu.atEnd:
			qu.beginSkipLocked(end)
		case s.status != unread:
		case end <= s.first:
		// Read from the start, because a snapshot could skip an in-flight record (resumeInFlight).
		// A trimmed log needs a snapshot in any case, and the search finds it sooner.
		case s.first == 0 && (end <= firstWindow || c.hasRecordsInFlight(q)):
		default:
			s.status, s.limit = seeking, end
			qu.next, qu.bookmark = s.widenSearch(firstWindow), nil
		}
		return nil
	})
}

// widenSearch restarts the search with the given window, and returns the window's first offset.
func (s *snapshots) widenSearch(window int64) int64 {
	s.window, s.found, s.conclusive = window, none, false
	return max(s.first, s.limit-window)
}

// readFromStartLocked starts to build the state from scratch, beginning with the first record in
// the log. readMu must be held.
func (qu *queue) readFromStartLocked() {
	s := &qu.snapshots
	*s = newSnapshots(s.first, s.phase)
	qu.next, qu.bookmark = s.first, nil
	switch {
	case s.first == 0:
		s.status = synced
	case s.phase == upgrading:
		s.status, qu.origin = migrating, s.first
	default:
		s.status = stranded
	}
}

// seekLocked implements Read while the node is seeking. readMu must be held.
func (qu *queue) seekLocked(entries []Entry, next int64) {
	s := &qu.snapshots
	var done bool
	qu.next, done = s.search(entries, next, qu.opts.Now())
	switch {
	case !done:
	case s.found >= s.first && s.found < qu.next:
		qu.beginLoading(s.found, qu.next)
	default:
		qu.readFromStartLocked()
	}
}

// search looks for the latest snapshot in a batch that ends before the offset next. It returns the
// offset at which to continue reading, and whether s.found is final.
func (s *snapshots) search(entries []Entry, next int64, now time.Time) (continueAt int64, done bool) {
	for i := range entries {
		var r record
		switch err := r.parse(entries[i].Data); {
		case err != nil:
		case r.kind == kindHeartbeat:
			a, _ := s.noteHeartbeat(&r, false, now)
			s.conclusive = s.conclusive || a.synced || !a.supported
			if a.synced {
				s.found = max(s.found, a.latest)
			}
		case r.kind == kindSnapshot && len(r.body) > 0 && r.body[0] == partEnd:
			s.found = max(s.found, r.base)
		}
	}
	if next >= s.limit && !s.conclusive && s.limit-s.window > s.first {
		return s.widenSearch(8 * s.window), false
	}
	return next, next >= s.limit
}

// beginLoading starts to build the state from scratch by loading a snapshot. begin is the offset of
// its begin record, and limit is the offset at which to stop.
func (qu *queue) beginLoading(begin, limit int64) {
	s := &qu.snapshots
	*s = newSnapshots(s.first, s.phase)
	s.status, s.found, s.limit = loading, begin, limit
	qu.next, qu.bookmark = begin, nil
}

// loadLocked implements Read while the node is loading. readMu must be held.
func (qu *queue) loadLocked(entries []Entry, next int64) error {
	s := &qu.snapshots
	x := qu.beginTxnLocked()
	defer x.Close()
	qu.next = max(qu.next, next)
	for i := range entries {
		var r record
		if r.parse(entries[i].Data) != nil || r.kind != kindSnapshot {
			continue
		}
		begun := s.attempt
		x.rec = &view.Record{Offset: entries[i].Offset, Time: entries[i].Time}
		p, valid := s.advance(&r, x.rec, x.now)
		if !valid {
			continue
		}
		if p.kind == partEnd {
			qu.finishLoadingLocked(begun, p.lineage)
			return qu.commit(x)
		}
		if s.attempt.offset != s.found { // a newer snapshot has superseded this one
			qu.next = s.limit
			break
		}
		if err := qu.loadItemsLocked(x, p.items); err != nil {
			return err
		}
	}
	if err := qu.commit(x); err != nil || qu.next < s.limit {
		return err
	}
	if err := qu.clearLocked(s.first, keepNothing); err != nil {
		return err
	}
	qu.readFromStartLocked()
	return nil
}

// finishLoadingLocked marks the state as synced and continues reading after the snapshot's begin
// record. readMu must be held.
func (qu *queue) finishLoadingLocked(begun attempt, lineage uint64) {
	s := &qu.snapshots
	s.status, s.lineage, s.partial = synced, lineage, nil
	s.attempt = attempt{offset: begun.offset, time: begun.time}
	qu.next = begun.offset + 1
	qu.noteVersionsLocked()
	qu.stats.SnapshotsLoaded.Add(1)

	// the snapshot has skipped the record that fenced this node
	if p := qu.peers[qu.writer.nodeID(qu.number)]; p != nil && p.fenced {
		qu.stats.Fenced.Add(1)
		qu.writer.renewID(qu.number)
	}
}

// loadItemsLocked applies the items that a chunk completes, and buffers the rest. readMu must be
// held.
func (qu *queue) loadItemsLocked(x *txn, chunk []byte) error {
	qu.snapshots.partial = append(qu.snapshots.partial, chunk...)
	rest := qu.snapshots.partial
	for {
		size, n := binary.Uvarint(rest)
		if n <= 0 || size > uint64(len(rest)-n) {
			qu.snapshots.partial = append(qu.snapshots.partial[:0], rest...)
			return nil
		}
		err := x.loadItem(qu, rest[n:][:size])
		if errors.Is(err, store.ErrCorrupt) {
			qu.skipUnreadable(x.rec.Offset, err)
		} else if err != nil {
			return err
		}
		rest = rest[n:][size:]
	}
}

// loadItem applies one snapshot item. It returns store.ErrCorrupt if the item cannot be decoded.
func (x *txn) loadItem(qu *queue, item []byte) error {
	if len(item) == 0 {
		return nil
	}
	d := newDecoder(item[1:])
	switch item[0] {
	case itemClock:
		qu.firstTime, qu.clock = d.Int(), d.Int()
	case itemPeer:
		node, p := d.uint64(), &peer{lastSeen: x.now, lastAccepted: x.now}
		stored, checkpoint := d.Bytes(), d.Bytes()
		if d.Err == nil && p.decode(stored) == nil {
			x.peers[node] = p
			return errors.Join(x.putPeer(node, p), x.ImportCheckpoint(int64(node), checkpoint))
		}
		d.Err = errShort
	case itemKey:
		key, h := d.String(), new(head)
		if stored := d.Bytes(); d.Err == nil && h.decode(stored) == nil && view.ValidateName(key) == nil {
			return x.loadKey(key, h, d.B)
		}
		d.Err = errShort
	case itemExact:
		if filter, at := d.String(), d.Positions(); d.Err == nil && len(at) == 1 && filter != "" {
			return x.ImportQoS2Started(filter, at[0])
		}
	}
	if d.Err != nil {
		return fmt.Errorf("snapshot item of kind %d: %w", item[0], store.ErrCorrupt)
	}
	return nil
}

func (x *txn) loadKey(key string, h *head, body []byte) (err error) {
	filter, isGroup := shareFilter(key)
	switch {
	case !isGroup:
		err = x.ImportSession(key, body)
	case len(body) > 0:
		if _, err := parseShare(body); err != nil {
			return errors.Join(err, store.ErrCorrupt)
		}
		err = x.Set(shareKey(x.q, filter), body)
	}
	if err != nil {
		return err
	}
	return x.put(key, nil, h)
}

// applySnapshotLocked handles a snapshot record during normal reading. readMu must be held.
func (qu *queue) applySnapshotLocked(x *txn, rec *readRecord) error {
	s := &qu.snapshots
	p, valid := s.advance(&rec.record, x.rec, x.now)
	rec.accepted = valid
	switch {
	case !valid:
	case p.kind == partBegin:
		s.beginning = false
		rec.beginsSnapshot = true
		return x.forgetFencedPeers()
	case p.kind == partEnd && (s.status != synced || p.lineage != s.lineage):
		s.prevStatus, s.status = s.status, superseded
	}
	return nil
}

// adoptLocked starts to replace the state with the snapshot whose end record was just read. readMu
// must be held.
//
// If the snapshot is a reset, this node afterwards restores any state that the snapshot lacks, just
// as it does after a truncation. Otherwise a node that was isolated for a few seconds could erase
// all sessions.
func (qu *queue) adoptLocked() error {
	s := &qu.snapshots
	latest, keep := s.latest, keepNothing
	switch {
	case s.prevStatus == synced:
		keep = keepAll
	// Any other snapshot is complete, so a key that only the migration has is a wrong guess.
	case s.prevStatus == migrating && latest.reset:
		keep = keepMissing
	}

	if s.served || (latest.reset && qu.atEnd) {
		qu.stats.Resets.Add(1)
		qu.log.Warn("replacing this node's sessions with a snapshot of another history", "queue", qu.number,
			"offset", latest.begin, "sessions", latest.keys,
			"hint", "this is expected once after an upgrade; otherwise no node had the full state, and sessions may be lost")
	}

	if err := qu.clearLocked(s.first, keep); err != nil {
		return err
	}
	qu.beginLoading(latest.begin, latest.end+1)
	return nil
}
