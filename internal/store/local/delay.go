package local

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/gather"
)

// A sync writes at least one block of the file system, however small its batch is. With a few
// messages per second, the wear of flash storage therefore depends on the number of syncs, and not
// on the data. On a slow disk, so does the throughput. This file holds the ways in which the store
// saves syncs: it defers checkpoints, and lets a batch wait for more records.

// deferredCheckpoint is a store.Checkpoint change that waits for the next record, in order to share
// its sync. Store.mu guards it.
type deferredCheckpoint struct {
	body  []byte // nil if there is none
	timer *time.Timer
}

// deferCheckpoint makes body the deferred checkpoint, unless it should be written now. It replaces
// an earlier one, because no other record lies between the two.
func (s *Store) deferCheckpoint(body []byte) (deferred bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// On a full disk, the checkpoint may be what frees space.
	if s.opts.CheckpointDelay == 0 || len(s.pending.items) > 0 || s.refuse != nil || s.ledger.Usage().Lacks(0) {
		return false
	}
	if s.checkpoint.body == nil {
		s.checkpoint.timer = time.AfterFunc(s.opts.CheckpointDelay, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.refuse == nil && s.checkpoint.body != nil {
				s.addCheckpointLocked()
				s.work.Signal()
			}
		})
	}
	s.checkpoint.body = append(s.checkpoint.body[:0], body...)
	return true
}

// addCheckpointLocked moves the deferred checkpoint to the pending batch.
func (s *Store) addCheckpointLocked() {
	c := s.checkpoint
	s.checkpoint = deferredCheckpoint{}
	c.timer.Stop()
	s.addBodyLocked(s.pending, s.headerFor(kindChange, c.body), c.body, nil, 0)
}

// beginGathering reports the sync of b to the gather policy, before b is acknowledged.
func (s *Store) beginGathering(b *batch, began time.Time) {
	c := gather.Commit{Began: began, Ended: time.Now(), Bytes: b.size, Released: b.awaited}
	s.mu.Lock()
	defer s.mu.Unlock()
	c.Pending = s.pending.awaited
	s.gather.Committed(c)
}

// isDueLocked reports whether the pending batch should be committed now. If the batch waits for
// more records, because of Options.CommitDelay or the gather policy, isDueLocked sets a timer that
// wakes the committer.
func (s *Store) isDueLocked() bool {
	b := s.pending
	if len(b.items) == 0 {
		return false
	}
	if b.urgent || s.closing || (s.opts.CommitDelay == 0 && !s.gather.InRound()) {
		return true
	}
	now := time.Now()
	wait := max(s.opts.CommitDelay-now.Sub(b.since), s.gather.Wait(now))
	if wait > 0 {
		s.wakeCommitterAfterLocked(wait)
	}
	return wait == 0
}

func (s *Store) wakeCommitterAfterLocked(d time.Duration) {
	if s.commitTimer != nil {
		s.commitTimer.Reset(d)
		return
	}
	s.commitTimer = time.AfterFunc(d, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.work.Signal()
	})
}

// hurry commits the records that have been appended so far without waiting for the commit delay.
func (s *Store) hurry() {
	if s.opts.CommitDelay > 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.hurryLocked()
	}
}

func (s *Store) hurryLocked() {
	s.pending.urgent = len(s.pending.items) > 0
	s.work.Signal()
}

// isUrgent reports whether a client or an operator waits for a change of this kind. The commit
// delay applies only to messages and their acknowledgments.
func isUrgent(kind store.ChangeKind) bool {
	return kind == store.Connect || kind == store.Detach || kind == store.Remove || kind == store.Subscribe ||
		kind == store.Unsubscribe || kind == store.WillDone
}
