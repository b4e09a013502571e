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
		type left struct {
			client string
			key    []byte
		}
		var list []left
		err := t.Each([]byte{keyConnected}, func(key, _ []byte) error {
			run, client := SplitNumber(key)
			if run >= r.Run || len(list) == startChunk {
				return kv.Stop
			}
			list = append(list, left{string(client), bytes.Clone(key)})
			return nil
		})
		if err != nil || len(list) == 0 {
			return err
		}
		for _, l := range list {
			if err := t.MarkConnectionLost(r, l.client); err != nil {
				return err
			}
			if err := t.Delete(l.key); err != nil {
				return err
			}
		}
		if len(list) < startChunk {
			return nil
		}
		// Commit without advancing the view's offset. After a crash, the replay repeats this record
		// and skips the sessions that are already updated.
		if err := t.Apply(); err != nil {
			return err
		}
	}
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
