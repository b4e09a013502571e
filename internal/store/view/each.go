package view

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// EachSession calls f for every session until f returns an error. The sessions are as Load returns
// them, except that Inflight is unordered. r should be a snapshot.
func EachSession(r pebble.Reader, f func(*store.Session) error) error {
	var w *sessionState
	finish := func() error {
		if w == nil {
			return nil
		}
		if err := w.progress.resolve(r, &w.head); err != nil {
			return err
		}
		return f(w.load())
	}
	err := kv.Each(r, []byte{keySession}, func(key, value []byte) error {
		name, rest := splitName(key)
		if w == nil || w.session.Client != string(name) {
			if err := finish(); err != nil {
				return err
			}
			w = &sessionState{session: store.Session{Client: string(name)}}
		}
		return w.decodePart(rest, value)
	})
	if err == nil {
		err = finish()
	}
	if err != nil {
		return fmt.Errorf("list sessions: %w", err)
	}
	return nil
}
