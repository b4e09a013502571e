package view

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// connect starts or resumes a session.
func (t *Txn) connect(c *store.Change) error {
	if c.Clean {
		if err := t.removeSession(c.Client, nil); err != nil {
			return err
		}
	}
	head, err := t.Head(c.Client)
	if err != nil {
		return err
	}
	if head == nil {
		head = &Head{Created: t.rec.Time}
		t.sessions++
	} else if err := t.endConnection(c.Client, head); err != nil {
		return err
	}
	if c.Will != nil {
		if err := t.setWill(c.Client, c.Will); err != nil {
			return err
		}
	}
	head.Principal, head.Expiry = c.Principal, c.Expiry
	head.Connected, head.Stopped, head.Run = true, false, t.rec.Run
	return t.putHead(c.Client, head)
}

// endConnection clears the state that the session's previous connection left behind.
func (t *Txn) endConnection(client string, head *Head) error {
	if err := t.endFollowing(client, head); err != nil {
		return err
	}
	if err := t.unindex(client, head); err != nil {
		return err
	}
	return t.setWill(client, nil)
}

// endFollowing freezes the cursor of a session whose previous connection ended without a Detach. It
// applies the last checkpoint of that connection's run, and then stops the session from following
// checkpoints, because the checkpoints of a later run say nothing about that connection's progress.
func (t *Txn) endFollowing(client string, head *Head) error {
	key := sessionKey(client, partProgress)
	value, err := t.Get(key)
	if err != nil || value == nil {
		return err
	}
	p, d := progress{}, Decoder{B: value}
	p.read(&d)
	if err := d.end(); err != nil || !p.follows {
		return err
	}
	if err := p.resolve(t.reader(), head); err != nil {
		return err
	}
	p.follows = false
	return t.Set(key, p.encode(nil))
}
