package sessionlog

import (
	"errors"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

func shareKey(q uint16, filter string) []byte { return append(queueKey(keyShare, q), filter...) }

// shareOf returns the state of a group, or nil if it does not exist.
func shareOf(r pebble.Reader, q int, filter string) (*share, error) {
	value, err := kv.Get(r, shareKey(uint16(q), filter))
	if err != nil || value == nil {
		return nil, err
	}
	return parseShare(value)
}

// share is like shareOf, but also sees the transaction's own writes.
func (x *txn) share(filter string) (*share, error) {
	value, err := x.Get(shareKey(x.q, filter))
	if err != nil || value == nil {
		return nil, err
	}
	return parseShare(value)
}

// putShare stores the state of a group, or deletes the group if s is nil.
func (x *txn) putShare(filter string, s *share) error {
	x.noteShare(filter, s)
	if s == nil {
		return x.Delete(shareKey(x.q, filter))
	}
	return x.Set(shareKey(x.q, filter), s.encode(nil))
}

// noteShare adds a group to the ones that the current record has changed.
func (x *txn) noteShare(filter string, s *share) {
	x.shares = append(x.shares, shareChange{filter, s != nil && s.hasOrphanedUnits(), s != nil && len(s.nodes) == 0, s})
}

// shareChange records that a group has changed.
type shareChange struct {
	filter   string
	orphaned bool   // at least one unit is orphaned; see shareUnit
	idle     bool   // no node has members
	group    *share // nil if it was deleted
}

// hasOrphanedUnits reports whether any unit of the group is orphaned.
func (s *share) hasOrphanedUnits() bool {
	for u := range s.units {
		if s.units[u].orphaned {
			return true
		}
	}
	return false
}

// shareChanges applies the group operations in a changes record.
func (x *txn) shareChanges(r *record, filter string) error {
	s, err := x.share(filter)
	if err != nil {
		return err
	}
	d := newDecoder(r.body)
	for len(d.B) > 0 {
		b := d.Bytes()
		if d.Err != nil || len(b) == 0 {
			break
		}
		s, err = x.shareChange(s, r.node, filter, b)
		if err != nil {
			return err
		}
	}
	return x.putShare(filter, s)
}

// shareChange applies one encoded operation to the group s and returns the resulting group. A nil
// argument or result means that the group does not exist.
func (x *txn) shareChange(s *share, node uint64, filter string, b []byte) (*share, error) {
	switch {
	case b[0] == shareEnds && s != nil && len(s.nodes) == 0:
		return nil, nil
	case b[0] != shareReports:
		return s, nil
	}
	rep, err := parseReport(b[1:])
	if err != nil {
		return s, nil // written by a later version
	}
	if s == nil {
		s = newShare(&rep, x.rec.Offset)
		if s == nil {
			return nil, nil
		}
	}
	s.requestOrder(node, &rep, allSupport(x.peers, store.FeatureOrderedGroups))
	s.report(node, &rep, x.rec.Offset)
	s.exchanges = exchanges{node: new(rep.Exchange)}
	if err := x.addPeer(node); err != nil { // so that the node can be fenced
		return s, err
	}
	return s, x.PruneQoS2Started(filter, view.OrFinished(s.isBelowCursor, rep.Ordered), s.pending())
}

// fenceShares removes a node from all groups in the queue that it belongs to. It passes each
// updated group to the callback, which is responsible for writing it to the view.
func (x *txn) fenceShares(node uint64, changed func(filter string, s *share) error) error {
	return x.eachShare(func(filter string, s *share) error {
		if !s.fence(node, x.rec.Offset) {
			return nil
		}
		return changed(filter, s)
	})
}

// eachShare calls f for every group in the queue. f may write to the view.
func (x *txn) eachShare(f func(filter string, s *share) error) error {
	prefix := queueKey(keyShare, x.q)
	var filters []string
	err := x.Each(prefix, func(dbKey, _ []byte) error {
		filters = append(filters, string(dbKey[len(prefix):]))
		return nil
	})
	for _, filter := range filters {
		var s *share
		if err == nil {
			s, err = x.share(filter)
		}
		if err == nil && s != nil {
			err = f(filter, s)
		}
	}
	return err
}

// replaceShare overwrites a group with the dump from a state record, and removes the nodes that
// have been fenced since the dump was made.
func (x *txn) replaceShare(filter string, dump []byte) error {
	if len(dump) == 0 {
		return x.putShare(filter, nil)
	}
	s, err := parseShare(dump)
	if err != nil {
		return errors.Join(err, store.ErrCorrupt)
	}
	dead := map[uint64]bool{}
	for i := range s.nodes {
		dead[s.nodes[i].id] = !x.isAlive(s.nodes[i].id)
	}
	for u := range s.units {
		if h := s.units[u].holder; h != 0 {
			dead[h] = !x.isAlive(h)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(dead)) {
		if dead[node] {
			s.fence(node, x.rec.Offset)
		} else if err := x.addPeer(node); err != nil {
			// addPeer is needed so that the node can be fenced if it is dead but unknown to this
			// log
			return err
		}
	}
	s.version = x.rec.Offset
	return x.putShare(filter, s)
}

// dump returns the encoded session or group of a key, for use in a state record.
func dump(r pebble.Reader, q int, key string) ([]byte, error) {
	filter, ok := shareFilter(key)
	if !ok {
		return view.Dump(r, key)
	}
	return kv.Get(r, shareKey(uint16(q), filter))
}
