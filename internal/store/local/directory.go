package local

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Clients implements store.Directory. It lists the clients that have a stored session.
func (s *Store) Clients(q *store.ClientQuery) (found []store.ClientInfo, next string, err error) {
	err = s.withView(func() error {
		// A will only moves out of its session, so this order misses none.
		found, next, err = view.Clients(s.view.db, q)
		if err == nil && store.KindOf(q.Prefix) == store.KindEvent {
			found, err = s.appendWillOwners(found, q)
		}
		return err
	})
	return found, next, err
}

// appendWillOwners adds the IDs that have a detached will. The keys are sorted by the length of the
// ID first, so it seeks to the prefix once for each length.
func (s *Store) appendWillOwners(found []store.ClientInfo, q *store.ClientQuery) ([]store.ClientInfo, error) {
	it, err := s.view.db.NewIter(&pebble.IterOptions{LowerBound: []byte{keyDetachedWill}, UpperBound: []byte{keyDetachedWill + 1}})
	if err != nil {
		return nil, fmt.Errorf("list wills: %w", err)
	}
	for ok := it.First(); ok && len(found) < q.Limit; {
		client := detachedWillClient(it.Key())
		sameLength := binary.BigEndian.AppendUint16([]byte{keyDetachedWill}, uint16(len(client)))
		switch {
		case strings.HasPrefix(client, q.Prefix):
			if !slices.ContainsFunc(found, func(c store.ClientInfo) bool { return c.Client == client }) {
				found = append(found, store.ClientInfo{Client: client})
			}
			ok = it.Next()
		case len(client) >= len(q.Prefix) && client < q.Prefix:
			ok = it.SeekGE(append(sameLength, q.Prefix...))
		default:
			ok = it.SeekGE(kv.PrefixEnd(sameLength))
		}
	}
	return found, it.Close()
}

var _ store.Directory = (*Store)(nil)
