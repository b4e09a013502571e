package retaindb

import (
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// Counting by user has to read the messages, so it begins only when a limit needs it. One scan
// counts a snapshot of the view, and each later Update adds its changes.

// scope is the usage of one limit. Its name is allBytes or a first-level topic.
type scope struct {
	hash    uint64 // of the name
	usage   fair.Usage
	scanned chan struct{}
	err     error // set before scanned is closed
}

const (
	allBytes  = "#" // no first-level topic has this name
	maxScopes = 32
)

// amount is a number of retained messages and their size.
type amount struct{ topics, bytes int64 }

func (a amount) plus(b amount, times int64) amount {
	return amount{a.topics + times*b.topics, a.bytes + times*b.bytes}
}

// charge is an amount that a user holds under a first-level topic.
type charge struct {
	amount
	first uint64 // a hash, so that no long topic stays in memory
	user  string
}

func firstOf(name string) uint64 { return hashOf(topic.First(name)) }

var allBytesHash = hashOf(allBytes)

// addTo adds c the given number of times to s, which may be nil.
func (c *charge) addTo(s *scope, times int64) {
	switch {
	case s == nil:
	case s.hash == allBytesHash:
		s.usage.Add(c.user, times*c.bytes)
	case s.hash == c.first:
		s.usage.Add(c.user, times*c.topics)
	}
}

func (q *Quota) chargeLocked(c *charge, times int64) {
	if len(q.scopes) > 0 {
		c.addTo(q.scopes[allBytesHash], times)
		c.addTo(q.scopes[c.first], times)
	}
}

// usageOf returns the usage of a scope, and scans it if necessary. Without shares, it returns nil
// if too many scopes are counted, because a name in an error is not worth repeated scans.
func (q *Quota) usageOf(name string) (*fair.Usage, error) {
	q.mu.Lock()
	s, isFull := q.scopes[hashOf(name)], len(q.scopes) >= maxScopes
	q.mu.Unlock()
	if s == nil && isFull && !q.Shares.IsOn() {
		return nil, nil
	}

	if s == nil {
		var snapshot *pebble.Snapshot
		s, snapshot = q.addScope(hashOf(name))
		if snapshot != nil {
			q.scan(s, name, snapshot)
		}
	}
	<-s.scanned
	if s.err != nil {
		return nil, s.err
	}
	return &s.usage, nil
}

// addScope starts to count the changes of a scope, and returns the state to which they apply. The
// snapshot is nil if another goroutine was first.
func (q *Quota) addScope(hash uint64) (*scope, *pebble.Snapshot) {
	q.updating.Lock()
	defer q.updating.Unlock()
	q.mu.Lock()
	defer q.mu.Unlock()
	if s := q.scopes[hash]; s != nil {
		return s, nil
	}

	for other := range q.scopes { // an evicted scope is scanned again when it is needed
		if len(q.scopes) >= maxScopes && other != allBytesHash {
			delete(q.scopes, other)
		}
	}
	if q.scopes == nil {
		q.scopes = map[uint64]*scope{}
	}

	s := &scope{hash: hash, scanned: make(chan struct{})}
	q.scopes[hash] = s
	for _, r := range q.inFlight.byTopic {
		r.addTo(s, 1)
	}
	return s, q.DB.NewSnapshot()
}

func (q *Quota) scan(s *scope, name string, snapshot *pebble.Snapshot) {
	defer close(s.scanned)
	defer snapshot.Close() //nolint:errcheck // read-only
	from, to := []byte{q.Kind}, []byte{q.Kind + 1}
	if name != allBytes {
		from, to = TopicKey(q.Kind, name), append(TopicKey(q.Kind, name), 1)
	}
	s.err = kv.Range(snapshot, from, to, func(_, value []byte) error {
		it, err := q.Describe(snapshot, value)
		c := charge{amount{1, q.sizeOf(value)}, s.hash, it.User}
		c.addTo(s, 1)
		return err
	})

	if s.err != nil { // the next caller tries again
		q.updating.Lock()
		defer q.updating.Unlock()
		q.mu.Lock()
		defer q.mu.Unlock()
		delete(q.scopes, s.hash)
	}
}

// Update tells a Quota about one transaction on the view. It can be reused after End.
type Update struct {
	q       *Quota
	written []uint64 // hashes of topics
	charges []charge
}

// Begin must be called before the transaction reads or changes a retained message.
func (u *Update) Begin(q *Quota) {
	q.updating.RLock()
	u.q = q
}

// NoteWritten records that a publish to a topic has reached the view.
func (u *Update) NoteWritten(name string) {
	if u.q.Shares.IsOn() {
		u.written = append(u.written, hashOf(name))
	}
}

// IsCounting reports whether the caller has to call Count for the messages of a topic.
func (u *Update) IsCounting(name string) bool {
	return len(u.q.scopes) > 0 && (u.q.scopes[allBytesHash] != nil || u.q.scopes[firstOf(name)] != nil)
}

// Count records that a message with the given stored size was added (n is 1) or removed (n is -1).
func (u *Update) Count(it Item, stored, n int64) {
	first, change := firstOf(it.Topic), amount{n, n * stored}
	if last := len(u.charges) - 1; last >= 0 && u.charges[last].first == first && u.charges[last].user == it.User {
		u.charges[last].amount = u.charges[last].plus(change, 1)
		return
	}
	u.charges = append(u.charges, charge{change, first, strings.Clone(it.User)})
}

// End must be called once Quota.Totals includes the transaction. A transaction that fails stops the
// store, so its changes need not be undone.
func (u *Update) End() {
	q := u.q
	defer q.updating.RUnlock()
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, hash := range u.written {
		q.releaseLocked(hash)
	}
	for i := range u.charges {
		q.chargeLocked(&u.charges[i], 1)
	}
	u.written, u.charges = u.written[:0], nil
}
