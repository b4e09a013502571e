package changelog

import (
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Groups lists the shared subscription groups with their members on all nodes. The positions
// reflect only this node's progress.
func (c *Changelog) Groups() ([]store.Group, error) {
	done, err := c.keeper.Use()
	if err != nil {
		return nil, err
	}
	defer done()
	return view.Groups(c.db)
}

// Expired lists up to max client IDs whose sessions have expired by the given time. It lists only
// the sessions that this node is responsible for removing. One node is responsible for each client
// ID.
func (c *Changelog) Expired(now time.Time, max int) ([]string, error) {
	done, err := c.keeper.Use()
	if err != nil {
		return nil, err
	}
	defer done()
	keys, err := view.Expired(c.db, now, max, c.skipInGrace(now))
	if err != nil {
		return nil, err
	}
	n := 0
	for _, key := range keys {
		h, err := c.headOf(key)
		if err != nil {
			return nil, err
		}
		if c.isResponsible(key, &h) {
			keys[n] = key
			n++
		}
	}
	return keys[:n], nil
}

// Note returns a copy of the value of the last store.Note change for q, or nil if there is none.
// Notes are local to this node. They are stored in its database but not in the session log, so a
// crash may revert them to an earlier value.
func (c *Changelog) Note(q store.Queue) ([]byte, error) {
	done, err := c.keeper.Use()
	if err != nil {
		return nil, err
	}
	defer done()
	return view.Note(c.db, q)
}

// applyLocal applies a change that is not written to the log: a note or a group's local progress.
func (c *Changelog) applyLocal(ch *store.Change) error {
	done, err := c.keeper.Use()
	if err != nil {
		return err
	}
	defer done()
	t := view.Begin(c.db)
	t.Groups = &c.groupsMu
	defer t.Close()
	if err := t.Change(&view.Record{}, ch); err != nil {
		return fmt.Errorf("store a note: %w", err)
	}
	return t.Apply()
}

// Flush makes the view durable, so that the node has fewer records to replay at its next startup.
func (c *Changelog) Flush() error {
	done, err := c.keeper.Use()
	if err != nil {
		return nil // closing the view has already flushed it
	}
	defer done()
	flushed, err := c.db.AsyncFlush()
	if err != nil {
		return fmt.Errorf("flush the session view: %w", err)
	}
	<-flushed
	return nil
}
