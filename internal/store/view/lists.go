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
	default:
		return store.ErrCorrupt
	}
	return nil
}

// Skip reports whether to omit a client from a list. due is the time of its entry, in Unix
// milliseconds. A nil Skip omits none.
type Skip func(client string, due int64) (bool, error)

// Expired lists up to max clients whose sessions have expired by the given time, earliest first.
func Expired(r pebble.Reader, now time.Time, max int, skip Skip) ([]string, error) {
	clients, _, err := listDue(r, []byte{keyExpiry}, now, max, skip)
	return clients, err
}

// LoadWillsDue loads up to max sessions whose wills are due by the given time, earliest first. The
// from argument is "" or the next value of the previous page. next is "" on the last page.
func LoadWillsDue(r pebble.Reader, now time.Time, from string, max int, skip Skip) (sessions []*store.Session, next string, err error) {
	clients, next, err := listDue(r, []byte(cmp.Or(from, string(keyWill))), now, max, skip)
	if err != nil {
		return nil, "", err
	}

	for _, client := range clients {
		s, _, err := Load(r, client)
		if err != nil {
			return nil, "", err
		}
		// The client may have reconnected with a new will in the meantime.
		if s != nil && s.Will != nil && s.WillAt != 0 && s.WillAt <= now.UnixMilli() {
			sessions = append(sessions, s)
		}
	}
	return sessions, next, nil
}

// EachWillDue calls f for each session whose will is due by the given time, earliest first.
func EachWillDue(r pebble.Reader, by time.Time, f func(client string, due int64)) error {
	_, _, err := listDue(r, []byte{keyWill}, by, 1, func(client string, due int64) (bool, error) {
		f(client, due)
		return true, nil
	})
	return err
}

// listDue lists the clients whose entries are due by the given time. It starts at the key from,
// whose first byte selects the expiry index or the will index. next is the first key left unread.
func listDue(r pebble.Reader, from []byte, now time.Time, max int, skip Skip) (clients []string, next string, err error) {
	end := NumberKey(from[0], now.UnixMilli()+1, "")
	if bytes.Compare(from, end) >= 0 { // the clock was set back after the previous page
		return nil, "", nil
	}

	err = kv.Range(r, from, end, func(key, _ []byte) error {
		if len(clients) >= max {
			next = string(key)
			return kv.Stop
		}
		due, client := SplitNumber(key)
		if skip != nil {
			if skipped, err := skip(string(client), due); skipped || err != nil {
				return err
			}
		}
		clients = append(clients, string(client))
		return nil
	})
	if err != nil {
		return nil, "", fmt.Errorf("list expired sessions or due wills: %w", err)
	}
	return clients, next, nil
}
