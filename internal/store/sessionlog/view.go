package sessionlog

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// localView is this node's Pebble database, with the lookups that need nothing else.
type localView struct {
	*env
	db     *pebble.DB
	keeper kv.Keeper // tracks users and failures of db

	// groupsMu guards the view's group data, because a group has members in several queues. It is
	// locked after queue.readMu and before writer.mu.
	groupsMu sync.Mutex

	sessions atomic.Int64
	tally    view.Tally
}

// beginTxn begins a transaction that may change group data.
func (v *localView) beginTxn() *view.Txn {
	t := view.Begin(v.db)
	t.Groups = &v.groupsMu
	return t
}

// applyTxn applies a transaction that has added the given number of sessions.
func (v *localView) applyTxn(t *view.Txn, sessions int64) error {
	if err := t.Apply(); err != nil {
		return err
	}
	v.sessions.Add(sessions)
	v.tally.Add(t)
	return nil
}

// Sessions returns the number of persistent sessions in the view.
func (v *localView) Sessions() int64 { return v.sessions.Load() }

// Tally returns the counts of the persistent sessions of all nodes.
func (v *localView) Tally() *view.Tally { return &v.tally }

// headOf returns the current head of a client ID. If there is no head, it returns one with last ==
// none.
func (v *localView) headOf(client string) (head, error) {
	h := head{last: none}
	value, err := kv.Get(v.db, headKey(client))
	if err == nil && value != nil {
		err = h.decode(value)
	}
	if err != nil {
		return head{}, fmt.Errorf("read the head of client %.200q: %w", client, err)
	}
	return h, nil
}

// lookUp is like headOf, for callers that have not called keeper.Use.
func (v *localView) lookUp(client string) (head, error) {
	done, err := v.keeper.Use()
	if err != nil {
		return head{}, err
	}
	defer done()
	return v.headOf(client)
}

// Revision implements store.Sessions.
func (v *localView) Revision(client string) (uint64, error) {
	h, err := v.lookUp(client)
	return h.revision(), err
}

// ConnectedAs implements store.Owners.
func (v *localView) ConnectedAs(client string) (principal string, connected bool, err error) {
	h, err := v.lookUp(client)
	return h.principal, h.owner != 0, err
}

// LoadOffline is like Load, but returns nil if the view shows the client as connected. In that case
// it is cheaper than Load.
func (v *localView) LoadOffline(client string) (*store.Session, error) {
	done, err := v.keeper.Use()
	if err != nil {
		return nil, err
	}
	h, err := view.HeadOf(v.db, client)
	done()
	if err != nil || h == nil || h.Connected {
		return nil, err
	}
	return v.Load(client)
}

// Load returns a client's session from the view, or nil if it has none.
func (v *localView) Load(client string) (*store.Session, error) {
	done, err := v.keeper.Use()
	if err != nil {
		return nil, err
	}
	defer done()
	snap := v.db.NewSnapshot()
	defer snap.Close() //nolint:errcheck // the snapshot is read-only
	s, _, err := view.Load(snap, client)
	if err != nil || s == nil || !s.Connected {
		return s, err
	}
	value, err := kv.Get(snap, headKey(client))
	if err != nil || value == nil {
		return s, err
	}
	var h head
	if err := h.decode(value); err != nil {
		return nil, fmt.Errorf("read the head of client %.200q: %w", client, err)
	}
	s.SentUpTo, s.UncleanDisconnect, s.ConnectedElsewhere = h.sentUpTo, h.unclean, h.owner != 0
	return s, nil
}

// keysOf returns the keys that belong to queue q.
func (v *localView) keysOf(q int) (keys []string, err error) {
	err = kv.Range(v.db, []byte{keyHead}, []byte{keyHead + 1}, func(dbKey, _ []byte) error {
		if key := string(dbKey[1:]); v.queueOf(key) == q {
			keys = append(keys, key)
		}
		return nil
	})
	return keys, err
}

// Groups lists the shared subscription groups with their members on all nodes. The positions
// reflect only this node's progress.
func (v *localView) Groups() ([]store.Group, error) {
	done, err := v.keeper.Use()
	if err != nil {
		return nil, err
	}
	defer done()
	return view.Groups(v.db)
}

// Bookmark returns a copy of the value of the last store.Bookmark change for q, or nil if there is
// none. Bookmarks are local to this node. They are stored in its database but not in the session
// log, so a crash may revert them to an earlier value.
func (v *localView) Bookmark(q store.Queue) ([]byte, error) {
	done, err := v.keeper.Use()
	if err != nil {
		return nil, err
	}
	defer done()
	return view.Bookmark(v.db, q)
}

// applyLocal applies a change that is not written to the log: a bookmark or a group's local
// progress.
func (v *localView) applyLocal(ch *store.Change) error {
	done, err := v.keeper.Use()
	if err != nil {
		return err
	}
	defer done()
	t := v.beginTxn()
	defer t.Close()
	if err := t.Change(&view.Record{}, ch); err != nil {
		return fmt.Errorf("store a note: %w", err)
	}
	return t.Apply()
}

// Flush makes the view durable, so that the node has fewer records to replay at its next startup.
func (v *localView) Flush() error {
	done, err := v.keeper.Use()
	if err != nil {
		return nil // closing the view has already flushed it
	}
	defer done()
	flushed, err := v.db.AsyncFlush()
	if err != nil {
		return fmt.Errorf("flush the session view: %w", err)
	}
	<-flushed
	return nil
}
