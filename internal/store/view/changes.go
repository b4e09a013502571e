package view

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Change applies c, which is part of the record r. A change to a session or group that does not
// exist is ignored, because it means that a concurrent Remove reached the log first.
func (t *Txn) Change(r *Record, c *store.Change) error {
	t.rec = r
	if err := Validate(c); err != nil {
		return err
	}
	switch c.Kind {
	case store.Connect:
		return t.connect(c)
	case store.Remove:
		return t.removeSession(c.Client, nil)
	case store.GroupProgress:
		return t.groupProgress(c)
	case store.Checkpoint:
		return t.putCheckpoint(c.Cursor)
	case store.Bookmark:
		return t.bookmark(c.Cursor[0].Queue, c.Value)
	}
	head, err := t.Head(c.Client)
	if err != nil || head == nil {
		return err
	}
	if c.Kind == store.Detach {
		return t.detach(c, head)
	}
	return t.changeSession(c)
}

// changeSession applies a change to an existing session.
func (t *Txn) changeSession(c *store.Change) error {
	switch c.Kind {
	case store.Subscribe:
		return t.subscribe(c)
	case store.Unsubscribe:
		return t.unsubscribe(c.Client, c.Subscription.Filter)
	case store.WillDone:
		return t.WillDone(c.Client)
	case store.Progress:
		return t.putProgress(c.Client, &progress{cursor: c.Cursor, follows: c.Follows, inflight: c.Inflight})
	case store.Send2, store.Pubrec, store.Done2:
		return t.applyOutgoingQoS2(c)
	default:
		return t.incoming(c)
	}
}
