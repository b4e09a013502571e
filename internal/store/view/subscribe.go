package view

import (
	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

func (t *Txn) subscribe(c *store.Change) error {
	sub := &c.Subscription
	if isShared(sub.Filter) {
		if err := t.join(c.Client, sub); err != nil {
			return err
		}
	}
	return t.Set(filterKey(c.Client, sub.Filter), appendSubscription(nil, sub))
}

func (t *Txn) unsubscribe(client, filter string) error {
	if isShared(filter) {
		if err := t.leave(client, filter); err != nil {
			return err
		}
	}
	return t.Delete(filterKey(client, filter))
}

// HasSubscription reports whether a stored session subscribes to filter.
func HasSubscription(r pebble.Reader, client, filter string) (bool, error) {
	value, err := kv.Get(r, filterKey(client, filter))
	return value != nil, err
}

// HasSession reports whether a client has a stored session.
func HasSession(r pebble.Reader, client string) (bool, error) {
	value, err := kv.Get(r, sessionKey(client, partHead))
	return value != nil, err
}
