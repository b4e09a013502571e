package view

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// EachSession calls f for every session until f returns an error. The sessions are as Load returns
// them, except that Inflight is unordered. It skips delayed messages. r should be a snapshot.
func EachSession(r pebble.Reader, f func(*store.Session) error) error {
	var w *sessionState
	var scratch []store.Subscription // growing a list for each session would double the garbage
	finish := func() error {
		if w == nil {
			return nil
		}
		if err := w.progress.resolve(r, &w.head); err != nil {
			return err
		}
		scratch = w.session.Subscriptions
		w.session.Subscriptions = append([]store.Subscription(nil), scratch...)
		return f(w.load())
	}
	stopped := false
	decode := func(key, value []byte) error {
		name, rest := splitName(key)
		if w == nil || w.session.Client != string(name) {
			if err := finish(); err != nil {
				stopped = true
				return err
			}
			w = &sessionState{session: store.Session{Client: string(name), Subscriptions: scratch[:0]}}
		}
		return w.decodePart(rest, value)
	}
	err := kv.Range(r, []byte{keySession}, delayedPrefix(), decode)
	if err == nil && !stopped {
		err = kv.Range(r, delayedPrefix(store.DelayedLanes), []byte{keySession + 1}, decode)
	}
	if err == nil {
		err = finish()
	}
	if err != nil {
		return fmt.Errorf("list sessions: %w", err)
	}
	return nil
}
