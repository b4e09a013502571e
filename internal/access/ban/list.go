package ban

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// List is one node's set of bans. It is safe for concurrent use.
type List struct {
	now     func() time.Time
	clock   StoreClock // nil in a cluster
	changed chan struct{}
	purges  chan struct{}
	size    atomic.Int64 // len(entries), so that Check takes no lock if the list is empty

	// write serializes changes and guards the journal. It is held during I/O, so Check never takes
	// it.
	write             sync.Mutex
	journal           *journal
	operator, routine Budget

	mu       sync.RWMutex
	entries  map[Key]*entry
	networks map[netip.Prefix]*entry
	lengths  [129]int // the number of networks with each prefix length
}

type entry struct {
	Ban
	shared int64 // when RocketMQ last stored this version, or 0 if unknown
}

// Open loads the journal at path, which need not exist. Close releases it.
func Open(path string, now func() time.Time) (*List, error) {
	l := &List{
		now: now, changed: make(chan struct{}, 1), purges: make(chan struct{}, 1),
		entries: map[Key]*entry{}, networks: map[netip.Prefix]*entry{}, operator: unlimited, routine: unlimited,
	}
	var err error
	// The last line wins. Its version may be lower than that of a forgotten ban, if the system
	// clock was set back in between.
	l.journal, err = openJournal(path, func(b *Ban) { l.putLocked(&entry{Ban: *b}) })
	if err != nil {
		return nil, err
	}
	return l, nil
}

// Budget runs a write of about the given size if the disk has room. It may repeat a failed one.
type Budget func(bytes int64, write func() error) error

func unlimited(_ int64, write func() error) error { return write() }

// lineSize is the approximate size of a line of the journal.
const lineSize = 256

// SetBudgets limits the disk space for an operator's changes, and for all other writes. It must be
// called before the list is used.
func (l *List) SetBudgets(operator, routine Budget) { l.operator, l.routine = operator, routine }

// Close closes the journal.
func (l *List) Close() error {
	l.write.Lock()
	defer l.write.Unlock()
	return l.journal.close()
}

// Changed returns a channel that receives a value after any node has added bans.
func (l *List) Changed() <-chan struct{} { return l.changed }

// Check returns a ban that matches a client, or nil. Empty arguments match nothing.
func (l *List) Check(clientID, user string, addr netip.Addr) *Ban {
	if l == nil || l.size.Load() == 0 {
		return nil
	}
	now := l.now().UnixMilli()
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, key := range [...]Key{{Client, clientID}, {User, user}} {
		if e := l.entries[key]; e != nil && l.isActive(&e.Ban, now) {
			return &e.Ban
		}
	}
	addr = addr.Unmap().WithZone("")
	for bits, n := range l.lengths[:addr.BitLen()+1] {
		if n == 0 {
			continue
		}
		network, _ := addr.Prefix(bits) // bits is in range
		if e := l.networks[network]; e != nil && l.isActive(&e.Ban, now) {
			return &e.Ban
		}
	}
	return nil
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
	b.By = b.By[:min(len(b.By), maxValue)]
	if duration > 0 {
		l.setExpiry(&b, duration)
	}
	l.write.Lock()
	defer l.write.Unlock()
	err := l.change(&b, MaxEntries, true)
	return b, err
}

// AddAutomatic is like Add, for a ban that the broker imposes itself. It never shortens an
// operator's ban, and does not wait for the disk to sync.
func (l *List) AddAutomatic(key Key, reason string, duration time.Duration) error {
	l.write.Lock()
	defer l.write.Unlock()
	now := l.now()
	if e := l.entries[key]; e != nil && l.isActive(&e.Ban, now.UnixMilli()) {
		return nil
	}
	b := &Ban{Key: key, Reason: reason, By: "automatic"}
	l.setExpiry(b, duration)
	return l.change(b, maxAutomatic, false)
}

// Lift ends a ban.
func (l *List) Lift(key Key) error {
	l.write.Lock()
	defer l.write.Unlock()
	if e := l.entries[key]; e == nil || !l.isActive(&e.Ban, l.now().UnixMilli()) {
		return ErrNotFound
	}
	return l.change(&Ban{Key: key, Lifted: true}, MaxEntries, true)
}

// change stores a new version of a ban. The caller must hold l.write, which is also sufficient for
// reading l.entries.
func (l *List) change(b *Ban, limit int, sync bool) error {
	var old *Ban
	if e := l.entries[b.Key]; e != nil {
		old = &e.Ban
	} else if len(l.entries) >= limit {
		return ErrFull
	}
	b.supersede(old, l.now().UnixMilli())
	budget := l.routine
	if sync {
		budget = l.operator
	}
	if err := budget(lineSize, func() error { return l.journal.append([]*Ban{b}, sync) }); err != nil {
		return err
	}
	l.put(&entry{Ban: *b})
	return nil
}

func (l *List) put(e *entry) {
	l.mu.Lock()
	l.putLocked(e)
	l.mu.Unlock()
	if !e.Lifted {
		select {
		case l.changed <- struct{}{}:
		default:
		}
	}
}

func (l *List) putLocked(e *entry) {
	l.deleteLocked(e.Key)
	l.entries[e.Key] = e
	if e.Kind == Address {
		network, _ := ParseNetwork(e.Value) // NewKey has validated it
		l.networks[network] = e
		l.lengths[network.Bits()]++
	}
	l.size.Store(int64(len(l.entries)))
	if e.Purge {
		select {
		case l.purges <- struct{}{}:
		default:
		}
	}
}

func (l *List) deleteLocked(key Key) {
	if l.entries[key] != nil && key.Kind == Address {
		network, _ := ParseNetwork(key.Value)
		delete(l.networks, network)
		l.lengths[network.Bits()]--
	}
	delete(l.entries, key)
}

// Sweep deletes obsolete entries, and compacts the journal when it is mostly obsolete. It is called
// periodically.
func (l *List) Sweep() error {
	l.write.Lock()
	defer l.write.Unlock()
	now := l.now().UnixMilli()
	kept := make([]*Ban, 0, len(l.entries))
	for key, e := range l.entries {
		if !l.isObsolete(&e.Ban, now) {
			kept = append(kept, &e.Ban)
			continue
		}
		l.mu.Lock()
		l.deleteLocked(key)
		l.mu.Unlock()
	}
	l.size.Store(int64(len(kept)))
	return l.journal.compact(kept, l.routine)
}

// Count returns the number of bans in effect.
func (l *List) Count() (n int) {
	now := l.now().UnixMilli()
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, e := range l.entries {
		if l.isActive(&e.Ban, now) {
			n++
		}
	}
	return n
}

// Page returns, in key order, up to limit active bans whose keys sort after the given key.
func (l *List) Page(after Key, limit int) (page []*Ban, more bool) {
	now := l.now().UnixMilli()
	l.mu.RLock()
	for key, e := range l.entries {
		if l.isActive(&e.Ban, now) && key.Compare(after) > 0 {
			page = append(page, &e.Ban)
		}
	}
	l.mu.RUnlock()
	slices.SortFunc(page, func(a, b *Ban) int { return a.Compare(b.Key) })
	return page[:min(len(page), limit)], len(page) > limit
}
