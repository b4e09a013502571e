package view

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// HeadOf returns the Head of a session, or nil if the session does not exist.
func HeadOf(r pebble.Reader, client string) (*Head, error) {
	value, err := kv.Get(r, sessionKey(client, partHead))
	if err != nil || value == nil {
		return nil, err
	}
	h, d := &Head{}, Decoder{B: value}
	h.read(&d)
	return h, d.end()
}

// CompareClients compares client IDs in key order, which is the order that Clients uses. Shorter
// IDs sort first, so dev-2 comes before dev-10.
func CompareClients(a, b string) int {
	return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
}

// Clients lists the clients that have a stored session; see store.Directory. Keys are sorted by the
// length of the client ID, so skipping the IDs without the prefix costs one seek per length.
func Clients(r pebble.Reader, q *store.ClientQuery) (found []store.ClientInfo, next string, err error) {
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: []byte{keySession}, UpperBound: []byte{keySession + 1}})
	if err != nil {
		return nil, "", fmt.Errorf("list clients: %w", err)
	}
	defer it.Close() //nolint:errcheck // it.Error is checked below
	first := namePrefix(nil, keySession, q.Prefix)
	if q.After != "" && CompareClients(q.After, q.Prefix) >= 0 {
		first = kv.PrefixEnd(namePrefix(nil, keySession, q.After))
	}
	last := q.After
	examined := -1
	for ok := it.SeekGE(first); ok; {
		name, rest := splitName(it.Key())
		if !bytes.HasPrefix(name, []byte(q.Prefix)) {
			if first = nextPrefixKey(q.Prefix, name); first == nil {
				break
			}
			ok = it.SeekGE(first)
			continue
		}
		if examined++; q.ShouldStop(len(found), examined) {
			return found, last, nil
		}
		last = string(name)
		if strings.Contains(last, q.Substring) && len(rest) == 1 && rest[0] == partHead {
			h, d := Head{}, Decoder{B: it.Value()}
			h.read(&d)
			if err := d.end(); err != nil {
				return nil, "", fmt.Errorf("list clients: %.200q: %w", last, err)
			}
			found = append(found, clientInfo(last, &h))
		}
		ok = it.SeekGE(kv.PrefixEnd(namePrefix(nil, keySession, last)))
	}
	if err := it.Error(); err != nil {
		return nil, "", fmt.Errorf("list clients: %w", err)
	}
	return found, "", nil
}

// nextPrefixKey returns the smallest key that sorts after the client ID name and may belong to a
// client ID with the given prefix. It returns nil if there is no such key. name itself must not
// have the prefix.
func nextPrefixKey(prefix string, name []byte) []byte {
	length := max(len(name), len(prefix))
	// All IDs of this length that have the prefix sort before name.
	if length == len(name) && string(name) > prefix {
		length++
	}
	const longest = 1<<16 - 1
	if length > longest {
		return nil
	}
	return append([]byte{keySession, byte(length >> 8), byte(length)}, prefix...)
}

func clientInfo(client string, h *Head) store.ClientInfo {
	k := store.ClientInfo{Client: client, Principal: h.Principal, Persistent: true}
	if !h.Connected {
		k.ExpiresAt = h.ExpiresAt
	}
	return k
}
