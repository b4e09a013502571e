package view

import (
	"bytes"
	"cmp"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// Groups lists the shared subscription groups; see store.Shares.
func Groups(r pebble.Reader) ([]store.Group, error) {
	var groups []store.Group
	err := kv.Each(r, []byte{keyGroup}, func(key, value []byte) error { return decodeGroupKey(&groups, key, value) })
	if err != nil {
		return nil, fmt.Errorf("list shared subscriptions: %w", err)
	}
	return groups, nil
}

// GroupMembers lists one page of the members of a group; see store.Shares.
func GroupMembers(r pebble.Reader, filter, after string, max int) (clients []string, err error) {
	prefix := groupKey(filter, partMember)
	err = kv.Range(r, memberKey(filter, after+"\x00"), kv.PrefixEnd(prefix), func(key, _ []byte) error {
		clients = append(clients, string(key[len(prefix):]))
		if len(clients) == max {
			return kv.Stop
		}
		return nil
	})
	return clients, err
}

// decodeGroupKey adds one key and its value to groups. The keys of a group are adjacent, and its
// head comes first.
func decodeGroupKey(groups *[]store.Group, key, value []byte) error {
	name, rest := splitName(key)
	if len(rest) == 0 {
		return store.ErrCorrupt
	}
	if rest[0] == partHead {
		h, d := groupHead{}, Decoder{B: value}
		h.read(&d)
		*groups = append(*groups, store.Group{
			Filter: string(name), Founded: h.founded, Since: h.since, Cursor: h.cursor, Outstanding: h.outstanding, ByTopic: h.byTopic,
		})
		return d.end()
	}
	if len(*groups) == 0 {
		return store.ErrCorrupt
	}
	g := &(*groups)[len(*groups)-1]
	switch rest[0] {
	case partMember:
		g.Members = append(g.Members, string(rest[1:]))
	case partStarted:
		p, ok := parseStartedPosition(rest[1:])
		if !ok {
			return store.ErrCorrupt
		}
		g.QoS2Started = append(g.QoS2Started, p)
	case partEarly:
		d := Decoder{B: value}
		g.SentEarly = d.Positions()
		return d.end()
	default:
		return store.ErrCorrupt
	}
	return nil
}

// Skip reports whether to omit a client from a list. due is the time of its entry, in Unix
// milliseconds. A nil Skip omits none.
type Skip func(client string, due int64) (bool, error)

// Expired lists up to max clients whose sessions have expired by the given time, earliest first.
func Expired(r pebble.Reader, now time.Time, max int, skip Skip) (clients []string, err error) {
	_, err = eachDue(r, []byte{keyExpiry}, now, skip, func(client string, _ int64) (bool, error) {
		clients = append(clients, client)
		return len(clients) < max, nil
	})
	return clients, err
}

// MaxWillPage is the size in bytes after which a page of wills ends.
const MaxWillPage = 256 << 10

// LoadWillsDue loads up to max sessions whose wills are due by the given time, earliest first, and
// without their subscriptions. The from argument is "" or the next value of the previous page. next
// is "" on the last page.
func LoadWillsDue(r pebble.Reader, now time.Time, from string, max int, skip Skip) (sessions []*store.Session, next string, err error) {
	size := 0
	load := func(client string, _ int64) (hasRoom bool, err error) {
		s, _, err := Load(r, client)
		// The client may have reconnected with a new will in the meantime.
		if s != nil && s.Will != nil && s.WillAt != 0 && s.WillAt <= now.UnixMilli() {
			s.Subscriptions = nil
			sessions, size = append(sessions, s), size+s.Will.Size()
		}
		max--
		return max > 0 && size < MaxWillPage, err
	}
	next, err = eachDue(r, []byte(cmp.Or(from, string(keyWill))), now, skip, load)
	if err != nil {
		return nil, "", err
	}
	return sessions, next, nil
}

// EachWillDue calls f for each session whose will is due by the given time, earliest first.
func EachWillDue(r pebble.Reader, by time.Time, f func(client string, due int64)) error {
	_, err := eachDue(r, []byte{keyWill}, by, nil, func(client string, due int64) (bool, error) {
		f(client, due)
		return true, nil
	})
	return err
}

// eachDue calls f for the clients whose entries are due by the given time, for as long as f has
// room for more. It starts at the key from, whose first byte selects the expiry index or the will
// index. next is the first key left unread.
func eachDue(
	r pebble.Reader, from []byte, now time.Time, skip Skip, f func(client string, due int64) (hasRoom bool, err error),
) (next string, err error) {
	end := NumberKey(from[0], now.UnixMilli()+1, "")
	if bytes.Compare(from, end) >= 0 { // the clock was set back after the previous page
		return "", nil
	}

	hasRoom := true
	err = kv.Range(r, from, end, func(key, _ []byte) (err error) {
		if !hasRoom {
			next = string(key)
			return kv.Stop
		}
		due, client := SplitNumber(key)
		if skip != nil {
			if skipped, err := skip(string(client), due); skipped || err != nil {
				return err
			}
		}
		hasRoom, err = f(string(client), due)
		return err
	})
	if err != nil {
		return "", fmt.Errorf("list expired sessions or due wills: %w", err)
	}
	return next, nil
}
