package ban

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/base/textutil"
)

// List is one node's set of bans. It is safe for concurrent use.
type List struct {
	*replica.List[Key, *Ban]
	now     func() time.Time
	clock   replica.StoreClock // nil in a cluster
	changed chan struct{}
	purges  chan struct{}

	// write serializes this node's changes. It is held during I/O, so Check never takes it.
	write sync.Mutex

	mu       sync.RWMutex
	networks map[netip.Prefix]*Ban
	lengths  [129]int // the number of networks with each prefix length
}

// Open loads the journal at path, which need not exist. Close releases it.
func Open(path string, now func() time.Time) (l *List, err error) {
	l = &List{now: now, changed: make(chan struct{}, 1), purges: make(chan struct{}, 1), networks: map[netip.Prefix]*Ban{}}
	l.List, err = replica.Open(path, replica.Schema[Key, *Ban]{
		Key: func(b *Ban) Key { return b.Key }, Compare: (*Ban).compare, Encode: (*Ban).encode, Parse: parse,
		Format: Format(), Obsolete: l.isObsolete, Changed: l.index, MaxMerged: 2 * MaxEntries,
	})
	if err != nil {
		return nil, err
	}
	return l, nil
}

// Changed returns a channel that receives a value after any node has added bans.
func (l *List) Changed() <-chan struct{} { return l.changed }

// Check returns a ban that matches a client, or nil. Empty arguments match nothing.
func (l *List) Check(clientID, user string, addr netip.Addr) *Ban {
	if l == nil || l.Len() == 0 {
		return nil
	}
	now := l.now().UnixMilli()
	for _, key := range [...]Key{{Client, clientID}, {User, user}} {
		if b := l.Get(key); b != nil && l.isActive(b, now) {
			return b
		}
	}
	addr = addr.Unmap().WithZone("")
	l.mu.RLock()
	defer l.mu.RUnlock()
	for bits, n := range l.lengths[:addr.BitLen()+1] {
		if n == 0 {
			continue
		}
		network, _ := addr.Prefix(bits) // bits is in range
		if b := l.networks[network]; b != nil && l.isActive(b, now) {
			return b
		}
	}
	if user == "" {
		return nil
	}
	return l.findScoped(clientID, user)
}

// Add bans the given key, replacing any earlier ban. A duration of 0 makes the ban permanent. The
// ban is durable on this node when Add returns.
func (l *List) Add(key Key, reason, by string, duration time.Duration) (Ban, error) {
	return l.add(Ban{Key: key, Reason: reason, By: by}, duration)
}

func (l *List) add(b Ban, duration time.Duration) (Ban, error) {
	if len(b.Reason) > maxReason {
		return Ban{}, fmt.Errorf("%w: the reason is longer than %d bytes", ErrInvalid, maxReason)
	}
	b.By = textutil.Truncate(b.By, maxValue)
	if duration > 0 {
		l.setExpiry(&b, duration)
	}
	l.write.Lock()
	defer l.write.Unlock()
	err := l.change(&b, MaxEntries, replica.Urgent)
	return b, err
}

// Automatic is the Ban.By of a ban that the broker has imposed itself.
const Automatic = "automatic"

// AddAutomatic is like Add, for a ban that the broker imposes itself. It never shortens an
// operator's ban, and does not wait for the disk to sync.
func (l *List) AddAutomatic(key Key, reason string, duration time.Duration) error {
	l.write.Lock()
	defer l.write.Unlock()
	now := l.now()
	if b := l.Get(key); b != nil && l.isActive(b, now.UnixMilli()) {
		return nil
	}
	b := &Ban{Key: key, Reason: reason, By: Automatic}
	l.setExpiry(b, duration)
	return l.change(b, maxAutomatic, replica.Unsynced)
}

// Lift ends a ban. For a client ID, it also ends the scoped bans of all users.
func (l *List) Lift(key Key) error {
	l.write.Lock()
	defer l.write.Unlock()
	active := slices.DeleteFunc(l.listWithScoped(key), func(k Key) bool {
		b := l.Get(k)
		return b == nil || !l.isActive(b, l.now().UnixMilli())
	})
	if len(active) == 0 {
		return ErrNotFound
	}

	for _, k := range active {
		if err := l.change(&Ban{Key: k, Lifted: true}, MaxEntries, replica.Urgent); err != nil {
			return err
		}
	}
	return nil
}

// change stores a new version of a ban. The caller must hold l.write.
func (l *List) change(b *Ban, limit int, mode replica.Mode) error {
	old := l.Get(b.Key)
	if old == nil && l.Len() >= limit {
		return ErrFull
	}
	b.supersede(old, l.now().UnixMilli())
	return l.Put([]*Ban{b}, mode)
}

// index implements replica.Schema.Changed.
func (l *List) index(old, b *Ban) {
	if key := cmp.Or(b, old).Key; key.Kind == Address {
		network, _ := ParseNetwork(key.Value) // NewKey has validated it
		l.mu.Lock()
		before := len(l.networks)
		l.networks[network] = b
		if b == nil {
			delete(l.networks, network)
		}
		l.lengths[network.Bits()] += len(l.networks) - before
		l.mu.Unlock()
	}
	if b != nil && !b.Lifted {
		syncutil.Wake(l.changed)
	}
	if b != nil && b.Purge {
		syncutil.Wake(l.purges)
	}
}

// Merge is replica.List.Merge, but also writes the journal.
func (l *List) Merge(broker string, note []byte, storedAt int64) bool {
	whole := l.List.Merge(broker, note, storedAt)
	_ = l.Save(replica.Unsynced) // Sweep tries again
	return whole
}

// Sweep deletes obsolete entries, and compacts the journal when it is mostly obsolete. It is called
// periodically.
func (l *List) Sweep() error {
	const slack = 100
	return errors.Join(l.Save(replica.Unsynced), l.List.Sweep(l.Count()+slack))
}

// Count returns the number of bans in effect.
func (l *List) Count() (n int) {
	now := l.now().UnixMilli()
	for b := range l.All() {
		if l.isActive(b, now) {
			n++
		}
	}
	return n
}

// Page returns, in key order, up to limit active bans whose keys sort after the given key.
func (l *List) Page(after Key, limit int) (page []*Ban, more bool) {
	now := l.now().UnixMilli()
	for b := range l.All() {
		if l.isActive(b, now) && b.Compare(after) > 0 {
			page = append(page, b)
		}
	}
	slices.SortFunc(page, func(a, b *Ban) int { return a.Compare(b.Key) })
	return page[:min(len(page), limit)], len(page) > limit
}
