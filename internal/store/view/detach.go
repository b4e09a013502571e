package view

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// detach records the end of a session's connection.
func (t *Txn) detach(c *store.Change, head *Head) error {
	if err := t.unindex(c.Client, head); err != nil {
		return err
	}
	head.Expiry, head.ExpiresAt, head.Stopped = c.Expiry, c.ExpiresAt, c.Stops
	if err := t.scheduleWill(c.Client, head, c.WillAt); err != nil {
		return err
	}
	p := progress{cursor: c.Cursor, sentUpTo: c.SentUpTo, sentEarly: c.SentEarly, inflight: c.Inflight}
	if err := t.putProgress(c.Client, &p); err != nil {
		return err
	}
	return t.putHead(c.Client, head)
}
