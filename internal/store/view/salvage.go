package view

import (
	"bytes"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// Salvage builds a consistent view from the keys that are left of a damaged one. It derives the
// indexes and the members of groups from the sessions instead of copying them.
type Salvage struct {
	Txn *Txn // on an empty database; the caller may Apply it at any time
	// MayLack reports whether keys in [first, end) may be missing or out of date.
	MayLack func(first, end []byte) bool
	// Affected is called for each session or group with such keys.
	Affected func(name string)

	prefix   []byte // of the current session or group
	name     string
	doubtful bool
	hasHead  bool
	willDue  int64
}

// Add adds a key, which must be above the previous one. Keys of other packages are copied.
func (s *Salvage) Add(key, value []byte) error {
	switch key[0] {
	case keyExpiry, keyConnected, keyWill:
		_, client := SplitNumber(key)
		s.noteReference(client)
		return nil
	case keySession, keyGroup:
	default:
		return s.Txn.Set(key, value)
	}
	name, rest := splitName(key)
	if len(rest) == 0 {
		return nil
	}
	if prefix := key[:len(key)-len(rest)]; !bytes.Equal(prefix, s.prefix) {
		s.prefix, s.name, s.hasHead = bytes.Clone(prefix), string(name), rest[0] == partHead
		s.doubtful = !s.hasHead || s.MayLack(prefix, kv.PrefixEnd(prefix))
		if s.doubtful {
			s.Affected(s.name)
		}
	}
	switch {
	case !s.hasHead: // without it, nobody knows which user may resume the session
		return nil
	case key[0] == keySession:
		return s.addToSession(rest[0], key, value)
	case rest[0] == partMember:
		s.noteReference(rest[1:])
		return nil
	case rest[0] == partHead:
		var g groupHead
		g.read(&Decoder{B: value})
		g.members = 0
		return s.Txn.putGroup(s.name, &g)
	}
	return s.Txn.Set(key, value)
}

// noteReference names a session even if none of its own keys is left.
func (s *Salvage) noteReference(client []byte) {
	if prefix := namePrefix(nil, keySession, string(client)); s.MayLack(prefix, kv.PrefixEnd(prefix)) {
		s.Affected(string(client))
	}
}

func (s *Salvage) addToSession(part byte, key, value []byte) (err error) {
	t, d := s.Txn, &Decoder{B: value}
	switch part {
	case partHead:
		var h Head
		h.read(d)
		s.willDue, h.WillDue = h.WillDue, 0 // until the will turns up
		t.sessions++
		t.MarkAbsent(s.name)
		return t.putHead(s.name, &h)
	case partWill:
		h := t.lastHead.head
		h.WillDue = s.willDue
		err = t.putHead(s.name, &h)
	case partProgress:
		// A lost version may have said that the session had fallen behind the checkpoints.
		var p progress
		p.read(d)
		p.follows = p.follows && !s.doubtful
		value = p.encode(nil)
	case partFilter:
		if sub := d.subscription(); isShared(sub.Filter) {
			err = s.rejoin(&sub)
		}
	}
	if err != nil {
		return err
	}
	return t.Set(key, value)
}

// rejoin adds the current session to a group. A group whose head is lost starts again where its
// oldest member subscribed.
func (s *Salvage) rejoin(sub *store.Subscription) error {
	g, err := s.Txn.group(sub.Filter)
	switch {
	case g == nil:
		s.Affected(sub.Filter)
	case err == nil && len(sub.Start) > 0 && isBelow(sub.Start[0], g.founded) && slices.Equal(g.cursor, g.founded):
		g.founded, g.cursor = sub.Start, sub.Start
		err = s.Txn.putGroup(sub.Filter, g)
	}
	if err != nil {
		return err
	}
	return s.Txn.join(s.name, sub)
}

// Finish removes the groups that have no member left, and applies the transaction.
func (s *Salvage) Finish() error {
	t := s.Txn
	if err := t.Apply(); err != nil {
		return err
	}
	var g groupHead
	return kv.Each(t.db, []byte{keyGroup}, func(key, value []byte) error {
		name, rest := splitName(key)
		if rest[0] == partHead {
			g.read(&Decoder{B: value})
		}
		if g.members > 0 {
			return nil
		}
		s.Affected(string(name))
		return t.db.Delete(key, pebble.NoSync)
	})
}

// MayLackSessions reports whether mayLack (see Salvage) holds for any session or group.
func MayLackSessions(mayLack func(first, end []byte) bool) bool {
	return mayLack([]byte{keySession}, []byte{keySession + 1}) || mayLack([]byte{keyGroup}, []byte{keyGroup + 1})
}
