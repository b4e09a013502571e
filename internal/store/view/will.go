package view

import (
	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// setWill sets the session's will, or deletes it if w is nil.
func (t *Txn) setWill(client string, w *store.Will) error {
	key := sessionKey(client, partWill)
	if w == nil {
		return t.Delete(key)
	}
	return t.Set(key, AppendWill(nil, w))
}

// Will returns the session's will, or nil if it has none.
func (t *Txn) Will(client string) (*store.Will, error) {
	value, err := t.Get(sessionKey(client, partWill))
	if err != nil || value == nil {
		return nil, err
	}
	d := Decoder{B: value}
	return d.Will(), d.end()
}

// WillOfLostConnection returns the Head and the will of a session whose connection has ended with a
// shutdown, or without a record. The will is nil for any other session. r must be a snapshot or
// have no concurrent writers.
func WillOfLostConnection(r pebble.Reader, client string) (*Head, *store.Will, error) {
	head, err := HeadOf(r, client)
	if err != nil || head == nil || head.WillDue == 0 || (!head.Stopped && !head.Connected) {
		return nil, nil, err
	}
	w, err := WillOf(r, client)
	return head, w, err
}

// WillOf returns the will of a session, or nil if it has none. It is much cheaper than Load,
// because Bloom filters exclude most tables from the lookup of a single key.
func WillOf(r pebble.Reader, client string) (*store.Will, error) {
	value, err := kv.Get(r, sessionKey(client, partWill))
	if err != nil || value == nil {
		return nil, err
	}
	d := Decoder{B: value}
	return d.Will(), d.end()
}

// WillDone deletes the session's will and its entry in the will index.
func (t *Txn) WillDone(client string) error {
	head, err := t.Head(client)
	if err != nil || head == nil {
		return err
	}
	if head.WillDue != 0 {
		if err := t.Delete(NumberKey(keyWill, head.WillDue, client)); err != nil {
			return err
		}
		head.WillDue = 0
		if err := t.putHead(client, head); err != nil {
			return err
		}
	}
	return t.setWill(client, nil)
}

// scheduleWill sets the time at which the session's will is due, or deletes the will if that time
// is 0. The caller must store the updated head afterwards.
func (t *Txn) scheduleWill(client string, head *Head, due int64) error {
	if due == 0 {
		return t.setWill(client, nil)
	}
	if has, err := t.Has(sessionKey(client, partWill)); err != nil || !has {
		return err
	}
	head.WillDue = due
	return nil
}
