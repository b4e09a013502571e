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

// HeadOf returns the head of a session; nil when there is none.
func HeadOf(r pebble.Reader, client string) (*Head, error) {
	value, err := kv.Get(r, sessionKey(client, partHead))
	if err != nil || value == nil {
		return nil, err
	}
	h, d := &Head{}, Decoder{B: value}
	h.read(&d)
	return h, d.end()
}

// CompareClients is the order in which Clients lists them, that of their keys: shorter client ids come first. So dev-2 stands before dev-10.
func CompareClients(a, b string) int {
	return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
}

// Clients lists clients with a session; see store.Directory. What does not begin with the prefix costs one step for each length of client ids.
func Clients(r pebble.Reader, q *store.ClientQuery) (found []store.Known, next string, err error) {
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: []byte{keySession}, UpperBound: []byte{keySession + 1}})
	if err != nil {
		return nil, "", fmt.Errorf("list clients: %w", err)
	}
	defer it.Close() //nolint:errcheck // it only reads, and says so by it.Error
	first := namePrefix(nil, keySession, q.Prefix)
	if q.After != "" && CompareClients(q.After, q.Prefix) >= 0 {
		first = kv.After(namePrefix(nil, keySession, q.After))
	}
	last := q.After
	looked := -1
	for ok := it.SeekGE(first); ok; {
		name, rest := splitName(it.Key())
		if !bytes.HasPrefix(name, []byte(q.Prefix)) {
			if first = beginsWith(q.Prefix, name); first == nil {
				break
			}
			ok = it.SeekGE(first)
			continue
		}
		if looked++; q.IsOver(len(found), looked) {
			return found, last, nil
		}
		last = string(name)
		if strings.Contains(last, q.Part) && len(rest) == 1 && rest[0] == partHead {
			h, d := Head{}, Decoder{B: it.Value()}
			h.read(&d)
			if err := d.end(); err != nil {
				return nil, "", fmt.Errorf("list clients: %.200q: %w", last, err)
			}
			found = append(found, known(last, &h))
		}
		ok = it.SeekGE(kv.After(namePrefix(nil, keySession, last)))
	}
	if err := it.Error(); err != nil {
		return nil, "", fmt.Errorf("list clients: %w", err)
	}
	return found, "", nil
}

// beginsWith is the key of the first client id behind name that may begin with prefix, which name does not; nil: there is none.
func beginsWith(prefix string, name []byte) []byte {
	length := max(len(name), len(prefix))
	if length == len(name) && string(name) > prefix { // of this length all that begin so stand before name
		length++
	}
	const longest = 1<<16 - 1
	if length > longest {
		return nil
	}
	return append([]byte{keySession, byte(length >> 8), byte(length)}, prefix...)
}

func known(client string, h *Head) store.Known {
	k := store.Known{Client: client, Principal: h.Principal, Kept: true}
	if !h.Connected {
		k.ExpiresAt = h.Due
	}
	return k
}
