package view

import (
	"bytes"
	"container/heap"
	"errors"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// Clients lists the clients that have a stored session; see store.Directory.
//
// Keys are sorted by the length of the client ID first, so the IDs of each length form one sorted
// run. Clients merges these runs. A page therefore costs one seek per length in addition to its own
// entries, however many sessions there are.
func Clients(r pebble.Reader, q *store.ClientQuery) (found []store.ClientInfo, next string, err error) {
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: []byte{keySession}, UpperBound: []byte{keySession + 1}})
	if err != nil {
		return nil, "", fmt.Errorf("list clients: %w", err)
	}
	m := clientMerge{it: it, q: q}
	found, next, err = m.readPage()
	err = errors.Join(err, m.err, it.Close())
	if err != nil {
		return nil, "", fmt.Errorf("list clients: %w", err)
	}
	return found, next, nil
}

// clientMerge reads sessions in the byte order of their client IDs.
type clientMerge struct {
	it    *pebble.Iterator
	q     *store.ClientQuery
	heads idHeap // the next client ID of each length
	err   error  // the first error of the iterator, which a seek would reset
}

func (m *clientMerge) readPage() (found []store.ClientInfo, next string, err error) {
	m.findHeads()
	last := ""
	for examined := 0; len(m.heads) > 0 && m.err == nil; examined++ {
		if m.q.ShouldStop(len(found), examined) {
			return found, last, nil
		}
		last = m.heads[0]
		if string(m.current()) != last {
			m.seek(namePrefix(nil, keySession, last))
		}
		info, exists, err := m.readSession(last)
		if err != nil {
			return nil, "", fmt.Errorf("%.200q: %w", last, err)
		}
		if exists {
			found = append(found, info)
		}
		if name := m.current(); len(name) == len(last) && m.isInRun(name) {
			m.heads[0] = string(name)
			heap.Fix(&m.heads, 0)
		} else {
			heap.Pop(&m.heads)
		}
	}
	return found, "", nil
}

// findHeads finds the first client ID of each length that has the prefix and follows the cursor.
func (m *clientMerge) findHeads() {
	from := max(m.q.FirstID(), m.q.After)
	for length := max(len(m.q.Prefix), 1); length <= math.MaxUint16; {
		m.seek(append([]byte{keySession, byte(length >> 8), byte(length)}, from[:min(len(from), length)]...))
		if name := m.current(); len(name) == length && string(name) <= m.q.After {
			m.seek(kv.PrefixEnd(namePrefix(nil, keySession, string(name))))
		}
		name := m.current()
		if name == nil {
			break
		}
		if len(name) == length && m.isInRun(name) {
			m.heads = append(m.heads, string(name))
		}
		length = max(length+1, len(name))
	}
	heap.Init(&m.heads)
}

// isInRun reports whether name is a client ID with the prefix. If it is not, no later name of the
// same length is either, because delayed messages sort after all client IDs.
func (m *clientMerge) isInRun(name []byte) bool {
	return bytes.HasPrefix(name, []byte(m.q.Prefix)) && !store.IsDelayedKey(name)
}

func (m *clientMerge) seek(key []byte) {
	if !m.it.SeekGE(key) && m.err == nil {
		m.err = m.it.Error()
	}
}

// current returns the client ID in the iterator's key, or nil at the end.
func (m *clientMerge) current() []byte {
	if !m.it.Valid() {
		return nil
	}
	name, _ := splitName(m.it.Key())
	return name
}

// readSession reads the keys of a session, and leaves the iterator at the next session.
func (m *clientMerge) readSession(client string) (info store.ClientInfo, exists bool, err error) {
	info = store.ClientInfo{Client: client}
	for ; m.it.Valid(); m.it.Next() {
		name, rest := splitName(m.it.Key())
		switch {
		case string(name) != client:
			return info, exists, nil
		case len(rest) == 0:
			return info, false, store.ErrCorrupt
		case rest[0] == partHead:
			h, d := Head{}, Decoder{B: m.it.Value()}
			h.read(&d)
			if err := d.end(); err != nil {
				return info, false, err
			}
			info.Principal, info.Persistent, info.ExpiresAt = h.Principal, h.Expiry != 0, h.ExpiresAt
			exists = true
		case rest[0] == partFilter && m.q.WithFilters:
			info.Filters = appendFilter(info.Filters, rest[1:])
		}
	}
	return info, exists, m.it.Error()
}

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

// SessionBytes estimates the disk space of the sessions that have been flushed, or returns 0.
func SessionBytes(db *pebble.DB) int64 {
	n, _ := db.EstimateDiskUsage([]byte{keySession}, []byte{keySession + 1})
	return int64(n)
}

// FiltersOf returns the topic filters of a stored session, as the client sent them.
func FiltersOf(r pebble.Reader, client string) (filters []string, err error) {
	prefix := sessionKey(client, partFilter)
	err = kv.Each(r, prefix, func(key, _ []byte) error {
		filters = appendFilter(filters, key[len(prefix):])
		return nil
	})
	return filters, err
}

// appendFilter leaves out pseudo subscriptions.
func appendFilter(filters []string, filter []byte) []string {
	if sub := (store.Subscription{Filter: string(filter)}); sub.Kind() == store.KindFilter {
		return append(filters, sub.Filter)
	}
	return filters
}

// idHeap implements heap.Interface for client IDs.
type idHeap []string

func (h *idHeap) Len() int           { return len(*h) }
func (h *idHeap) Less(i, j int) bool { return (*h)[i] < (*h)[j] }
func (h *idHeap) Swap(i, j int)      { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *idHeap) Push(id any)        { *h = append(*h, id.(string)) }

func (h *idHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
