package sessionlog

import (
	"cmp"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A shared subscription group is a key without an owner, so any live node may write to it. A
// group's messages are divided into partitions called units (store.ShareUnits), each of which is
// held by at most one node. The group's records carry store.ShareReport values. Whether a report
// takes effect, and for which units, depends only on the preceding state. Concurrent writers
// therefore need no coordination: if two nodes take the same unit, the first one gets it.
//
// Moving a unit takes two records. Its holder releases it and reports its position, and then the
// assigned node takes it. Messages that are in flight to the old holder's members stay with those
// members, so each message goes to one member. When a node is fenced, it loses its units, and the
// messages in flight to its members are redelivered.

// shareName returns the key of a group. It cannot collide with a client ID, because MQTT strings
// must not contain U+0000 [MQTT-1.5.4-2].
func shareName(filter string) string { return "\x00" + filter }

// shareFilter is the inverse of shareName. It returns false if the key is a client ID.
func shareFilter(key string) (string, bool) {
	if !strings.HasPrefix(key, "\x00$share/") {
		return "", false
	}
	return key[1:], true
}

// share is the state of a shared subscription group. It is identical on all nodes that have read
// the same records.
type share struct {
	created   int64 // offset of the record that created the group
	version   int64 // offset of the last record that changed the group
	start     []store.Position
	since     int64
	nodes     []shareNode // the nodes that have members or in-flight messages, sorted by ID
	units     [store.ShareUnits]shareUnit
	order     shareOrder
	exchanges exchanges // from the record that is being applied; not stored
}

// shareNode is one node's entry in a group.
type shareNode struct {
	id      uint64
	members int64 // number of connected members
	// outstanding lists the messages delivered but not acknowledged, as of the node's last report.
	outstanding []store.Position
}

// shareUnit is the state of one unit, which is the subset of a group's messages that one node
// dispatches.
type shareUnit struct {
	holder uint64 // ID of the node that holds the unit, or 0
	// orphaned means that the unit has no holder because its last holder was fenced, so its cursor
	// may be out of date.
	orphaned bool
	// cursor is the unit's position in each queue, sorted by queue. Messages below it are done,
	// unless they are outstanding or await redelivery.
	cursor       []store.Position
	redeliveries []redelivery // messages that the holder must deliver again
}

// redelivery is a message that must be delivered again.
type redelivery struct {
	at store.Position
	// since is the offset of the record that assigned the message to the unit's current or next
	// holder.
	since int64
}

// newShare returns the group that is created by a report at the given offset, or nil if the report
// has no members.
func newShare(r *store.ShareReport, offset int64) *share {
	if r.Members == 0 {
		return nil
	}
	s := &share{created: offset, version: offset, start: r.Start, since: r.Since}
	for u := range s.units {
		s.units[u].cursor = maxPositions(nil, r.Start)
	}
	return s
}

// node returns a node's entry, or nil if it has none.
func (s *share) node(id uint64) *shareNode {
	i, ok := s.find(id)
	if !ok {
		return nil
	}
	return &s.nodes[i]
}

func (s *share) find(id uint64) (int, bool) {
	return slices.BinarySearchFunc(s.nodes, id, func(n shareNode, id uint64) int { return cmp.Compare(n.id, id) })
}

// report applies a report that the given node wrote at the given offset.
func (s *share) report(id uint64, r *store.ShareReport, offset int64) {
	s.version = offset
	i, ok := s.find(id)
	if !ok {
		s.nodes = slices.Insert(s.nodes, i, shareNode{id: id})
	}
	s.nodes[i].members = int64(r.Members)

	// Positions that refer to an earlier group with the same name must not move this one.
	if r.Generation == s.created {
		s.nodes[i].outstanding = r.Outstanding
		s.progressByTopic(id, r)
		s.progress(id, r)
		for _, p := range r.Returned {
			s.redeliver(p, offset)
		}
	}

	// A change of mode waits for the units to be released, so it must come before any are taken.
	s.settleOrder()
	s.takeUnits(id, r, offset)

	// A node without members stays listed while it has unacknowledged messages, so that its fence
	// can redeliver them.
	if r.Members == 0 && len(s.nodes[i].outstanding) == 0 {
		s.nodes = slices.Delete(s.nodes, i, i+1)
	}
}

// takeUnits gives the reporting node the units that it asks for, unless another node came first.
func (s *share) takeUnits(id uint64, r *store.ShareReport, offset int64) {
	for u := range s.units {
		un := &s.units[u]
		if un.holder != 0 || !r.Take.Has(u) {
			continue
		}
		un.holder, un.orphaned = id, false
		if s.order.active && r.Exchange.Lineup != 0 { // version 0.3 has no lineup
			s.order.held = s.order.held.With(u)
		}
		// The node may have seen the group at a later version than a redelivery, without holding
		// the unit. progress would then delete the redelivery as if the node had handled it.
		for k := range un.redeliveries {
			un.redeliveries[k].since = offset
		}
	}
}

// progress advances the units that the reporting node holds, and releases those that it gives up.
func (s *share) progress(id uint64, r *store.ShareReport) {
	for u := range s.units {
		un := &s.units[u]
		if un.holder != id || !r.Units.Has(u) {
			continue
		}
		un.cursor = maxPositions(un.cursor, r.Cursor)
		for _, a := range r.Ahead {
			if a.Unit == u {
				un.cursor = maxPositions(un.cursor, a.At)
			}
		}
		un.redeliveries = slices.DeleteFunc(un.redeliveries, func(o redelivery) bool { return o.since <= r.Seen })
		if r.Give.Has(u) {
			un.holder = 0
		}
	}
}

// redeliver schedules the message at p for redelivery.
func (s *share) redeliver(p store.Position, offset int64) {
	un := &s.units[store.UnitOf(p)]
	if !slices.ContainsFunc(un.redeliveries, func(o redelivery) bool { return o.at == p }) {
		un.redeliveries = append(un.redeliveries, redelivery{p, offset})
	}
}

// fence removes a dead node from the group, frees its units and schedules its outstanding messages
// for redelivery. It reports whether the group has changed.
func (s *share) fence(id uint64, offset int64) bool {
	had := false
	if i, ok := s.find(id); ok {
		had = true
		for _, p := range s.nodes[i].outstanding {
			s.redeliver(p, offset)
		}
		s.nodes = slices.Delete(s.nodes, i, i+1)
	}
	for u := range s.units {
		if un := &s.units[u]; un.holder == id {
			un.holder, un.orphaned, had = 0, true, true
		}
	}
	if had {
		s.settleOrder()
		s.version = offset
	}
	return had
}

// maxPositions returns the higher offset of v and w for each queue that appears in either. v must
// be sorted by queue, and is not modified.
func maxPositions(v, w []store.Position) []store.Position {
	v = slices.Clone(v)
	for _, p := range w {
		i, ok := slices.BinarySearchFunc(v, p.Queue, func(at store.Position, q store.Queue) int { return cmp.Compare(at.Queue, q) })
		if !ok {
			v = slices.Insert(v, i, p)
		}
		v[i].Offset = max(v[i].Offset, p.Offset)
	}
	return v
}

// isBelowCursor reports whether the message at p is below the cursor of its unit.
func (s *share) isBelowCursor(p store.Position) bool {
	un := &s.units[store.UnitOf(p)]
	i, ok := slices.BinarySearchFunc(un.cursor, p.Queue, func(at store.Position, q store.Queue) int { return cmp.Compare(at.Queue, q) })
	return ok && p.Offset < un.cursor[i].Offset
}

// pending returns the messages that are unacknowledged or await redelivery.
func (s *share) pending() (list []store.Position) {
	for i := range s.nodes {
		list = append(list, s.nodes[i].outstanding...)
	}
	for u := range s.units {
		for _, o := range s.units[u].redeliveries {
			list = append(list, o.at)
		}
	}
	return list
}
