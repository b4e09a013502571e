package view

import (
	"bytes"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// startChunk is the number of sessions that EndRunsBelow updates per batch. It bounds memory use at
// startup after a crash with many connected sessions.
const startChunk = 10000

// EndRunsBelow marks all connections from runs before r.Run as lost. It is meant for a session log
// that only one process uses at a time, with increasing run numbers. Session expiry counts from
// r.Time, the earliest time at which the connections are known to have ended.
func (t *Txn) EndRunsBelow(r *Record) error {
	for {
		chunk, err := t.listConnectionsBelow(r.Run)
		if err != nil || len(chunk) == 0 {
			return err
		}
		for _, c := range chunk {
			if err := t.MarkConnectionLost(r, c.client); err != nil {
				return err
			}
			// MarkConnectionLost leaves the entry in the index, where the next chunk would find it.
			if err := t.Delete(c.key); err != nil {
				return err
			}
		}
		if len(chunk) < startChunk {
			return nil
		}

		// Commit without advancing the view's offset. After a crash, the replay repeats this record
		// and skips the sessions that are already updated.
		if err := t.Apply(); err != nil {
			return err
		}
	}
}

// connectionEntry is an entry in the index of connected sessions.
type connectionEntry struct {
	client string
	key    []byte
}

// listConnectionsBelow returns up to startChunk connections from runs before the given one. They
// are collected first, because the callback of Each must not write to the transaction.
func (t *Txn) listConnectionsBelow(end int64) (list []connectionEntry, err error) {
	err = t.Each([]byte{keyConnected}, func(key, _ []byte) error {
		run, client := SplitNumber(key)
		if run >= end || len(list) == startChunk {
			return kv.Stop
		}
		list = append(list, connectionEntry{string(client), bytes.Clone(key)})
		return nil
	})
	return list, err
}

// neverExpires is the session expiry interval of a session that does not expire.
const neverExpires = 0xFFFFFFFF

// MarkConnectionLost sets the expiry time and the will's due time of a session whose node has died,
// counting from r.Time.
func (t *Txn) MarkConnectionLost(r *Record, client string) error {
	t.rec = r
	head, err := t.Head(client)
	if err != nil || head == nil || !head.Connected || head.ExpiresAt != 0 || head.WillDue != 0 {
		return err
	}
	w, err := t.Will(client)
	if err != nil {
		return err
	}
	if w != nil {
		head.WillDue = t.rec.Time + 1000*int64(min(w.Delay, head.Expiry))
	}
	if head.Expiry != neverExpires {
		head.ExpiresAt = t.rec.Time + 1000*int64(head.Expiry)
	}
	return t.putHead(client, head)
}

// ApplyFinalCheckpoint advances a session to the last checkpoint of its run, after that run has
// ended. Later checkpoints do not advance the session.
func (t *Txn) ApplyFinalCheckpoint(client string) error {
	head, err := t.Head(client)
	if err != nil || head == nil {
		return err
	}
	return t.endFollowing(client, head)
}
