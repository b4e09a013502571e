package sessionlog

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// A queue can move to another broker without the Core noticing, because its offsets continue
// there. This file has what the retirement of the old broker needs (docs/design/retirement.md).

// RequireSnapshot makes a snapshot of queue q due until one begins at or after the given offset. It
// reports whether there is one, in which case no node needs the earlier records.
func (c *Core) RequireSnapshot(q int, offset int64) (exists bool) {
	qu := &c.queues[q]
	qu.readMu.Lock()
	defer qu.readMu.Unlock()
	qu.requiredSnapshot = offset
	return qu.serving && qu.snapshots.latest.begin >= offset
}

// LegacyHeartbeat returns a heartbeat of an imaginary node of version 0.2. A node of version 0.4
// that keeps reading it refuses to start (upgrade.go).
func LegacyHeartbeat() []byte {
	r := record{kind: kindHeartbeat, node: randomID(), base: none, body: view.AppendPositions(nil, nil)}
	return r.append(nil)
}

// EachSession calls visit for every stored session, until visit returns an error.
func (v *localView) EachSession(visit func(*store.Session) error) error {
	done, err := v.keeper.Use()
	if err != nil {
		return err
	}
	defer done()
	snap := v.db.NewSnapshot()
	defer snap.Close() //nolint:errcheck // the snapshot is read-only
	return view.EachSession(snap, visit)
}

// GroupFilters lists all groups. Unlike Groups, it includes those without a stored member.
func (v *localView) GroupFilters() (filters []string, err error) {
	done, err := v.keeper.Use()
	if err != nil {
		return nil, err
	}
	defer done()
	prefix := len(shareKey(0, ""))
	err = kv.Each(v.db, []byte{keyShare}, func(dbKey, _ []byte) error {
		filters = append(filters, string(dbKey[prefix:]))
		return nil
	})
	return filters, err
}

// EachClaim calls visit for every claimed will and delayed message, until visit returns an error.
func (v *localView) EachClaim(visit func(key string, c Claim) error) error {
	done, err := v.keeper.Use()
	if err != nil {
		return err
	}
	defer done()
	return kv.Each(v.db, []byte{keyHead}, func(dbKey, value []byte) error {
		var h head
		err := h.decode(value)
		for i := range h.wills {
			if c := h.wills[i].Claim; err == nil && c.Since != 0 {
				err = visit(string(dbKey[1:]), c)
			}
		}
		return err
	})
}
