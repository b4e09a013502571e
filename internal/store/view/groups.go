package view

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// isShared reports whether filter is a shared subscription.
func isShared(filter string) bool { return strings.HasPrefix(filter, "$share/") }

// groupHead holds the fields of a group that are stored under its first key.
type groupHead struct {
	members     int64
	founded     []store.Position
	since       int64
	cursor      []store.Position
	outstanding []store.Position
	byTopic     *store.UnitCursors // omitted if nil
}

func (g *groupHead) encode(b []byte) []byte {
	b = binary.AppendVarint(b, g.members)
	b = AppendPositions(b, g.founded)
	b = binary.AppendVarint(b, g.since)
	b = AppendPositions(b, g.cursor)
	b = AppendPositions(b, g.outstanding)
	if g.byTopic != nil {
		b = AppendUnitCursors(b, g.byTopic)
	}
	return b
}

func (g *groupHead) read(d *Decoder) {
	g.members, g.founded, g.since = d.Int(), d.Positions(), d.Int()
	g.cursor, g.outstanding = d.Positions(), d.Positions()
	if len(d.B) > 0 {
		g.byTopic = d.UnitCursors()
	}
}

// group returns the head of a group, or nil if the group does not exist.
func (t *Txn) group(filter string) (*groupHead, error) {
	t.lockGroups()
	value, err := t.Get(groupKey(filter, partHead))
	if err != nil || value == nil {
		return nil, err
	}
	g, d := new(groupHead), Decoder{B: value}
	g.read(&d)
	return g, d.end()
}

func (t *Txn) putGroup(filter string, g *groupHead) error {
	return t.Set(groupKey(filter, partHead), g.encode(nil))
}

// join adds client to the group, and creates the group if client is its first member.
func (t *Txn) join(client string, sub *store.Subscription) error {
	g, err := t.group(sub.Filter)
	if err != nil {
		return err
	}
	if g == nil {
		g = &groupHead{founded: sub.Start, since: sub.Since, cursor: sub.Start}
	}
	key := memberKey(sub.Filter, client)
	if was, err := t.Has(key); err != nil || was {
		return err
	}
	g.members++
	if err := t.Set(key, nil); err != nil {
		return err
	}
	return t.putGroup(sub.Filter, g)
}

// leave removes client from the group, and deletes the group if client was its last member.
func (t *Txn) leave(client, filter string) error {
	g, err := t.group(filter)
	if err != nil || g == nil {
		return err
	}
	key := memberKey(filter, client)
	if was, err := t.Has(key); err != nil || !was {
		return err
	}
	g.members--
	if g.members <= 0 {
		return t.DeleteAll(namePrefix(nil, keyGroup, filter))
	}
	if err := t.Delete(key); err != nil {
		return err
	}
	return t.putGroup(filter, g)
}

// isBelow reports whether p is below the cursor's position in the same queue.
func isBelow(p store.Position, cursor []store.Position) bool {
	i := slices.IndexFunc(cursor, func(q store.Position) bool { return q.Queue == p.Queue })
	return i >= 0 && p.Offset < cursor[i].Offset
}

// isDone reports whether the group has finished with position p, which means that p is below its
// cursor and not outstanding.
func (g *groupHead) isDone(p store.Position) bool {
	return isBelow(p, g.cursor) && !slices.Contains(g.outstanding, p)
}

func (t *Txn) groupProgress(c *store.Change) error {
	filter := c.Subscription.Filter
	g, err := t.group(filter)
	if err != nil || g == nil || !slices.Equal(g.founded, c.Subscription.Start) {
		return err
	}
	g.cursor, g.outstanding, g.byTopic = c.Cursor, c.Outstanding, nil
	if c.Ordered != nil {
		g.byTopic = &c.Ordered.ByTopic
	}
	below := func(p store.Position) bool { return isBelow(p, g.cursor) }
	if err := t.PruneQoS2Started(filter, OrFinished(below, c.Ordered), g.outstanding); err != nil {
		return err
	}
	if err := t.putSentEarly(filter, c.SentEarly); err != nil {
		return err
	}
	return t.putGroup(filter, g)
}

func (t *Txn) putSentEarly(filter string, sent []store.Position) error {
	key := groupKey(filter, partEarly)
	if len(sent) > 0 {
		return t.Set(key, AppendPositions(nil, sent))
	}
	if exists, err := t.Has(key); err != nil || !exists {
		return err
	}
	return t.Delete(key)
}

// PruneQoS2Started deletes a group's records of started QoS 2 deliveries for messages that will
// never be dispatched again. These are the messages that are below the group's cursor, according to
// the below callback, and are not in the pending list.
func (t *Txn) PruneQoS2Started(filter string, below func(p store.Position) bool, pending []store.Position) error {
	t.lockGroups()
	prefix := groupKey(filter, partStarted)
	// Use a set, because both lists can have thousands of entries.
	held := make(map[store.Position]struct{}, len(pending))
	for _, p := range pending {
		held[p] = struct{}{}
	}
	var done [][]byte
	err := t.Each(prefix, func(key, _ []byte) error {
		if p, ok := parseStartedPosition(key[len(prefix):]); ok && below(p) {
			if _, isPending := held[p]; !isPending {
				done = append(done, bytes.Clone(key))
			}
		}
		return nil
	})
	for _, key := range done {
		if err == nil {
			err = t.Delete(key)
		}
	}
	return err
}

// QoS2Started lists the messages of a group whose QoS 2 delivery has started.
func QoS2Started(r pebble.Reader, filter string) (list []store.Position, err error) {
	prefix := groupKey(filter, partStarted)
	err = kv.Each(r, prefix, func(key, _ []byte) error {
		if p, ok := parseStartedPosition(key[len(prefix):]); ok {
			list = append(list, p)
		}
		return nil
	})
	return list, err
}

// HasMembers reports whether any stored session is a member of the group.
func HasMembers(r pebble.Reader, filter string) (bool, error) {
	value, err := kv.AppendValue(r, nil, groupKey(filter, partHead))
	return value != nil, err
}
