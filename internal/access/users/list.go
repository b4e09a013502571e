// Package users keeps the MQTT users that operators manage through the API. See
// docs/design/users.md.
package users

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
	"github.com/rocketmqtt/rocketmqtt/internal/base/cores"
)

// FileName is the name of the journal in the data directory.
const FileName = "users.tsv"

// Errors that callers can test for. Any other error comes from the disk or from a context.
var (
	ErrInvalid          = errors.New("invalid user")
	ErrFull             = errors.New("the list of users is full")
	ErrTooManyPasswords = errors.New("too many old passwords are still valid")
	ErrOldNodes         = errors.New("a node of version 0.4 or earlier is running")
	// ErrUnavailable means that a change has to be repeated. RocketMQ may have stored it anyway.
	ErrUnavailable = errors.New("the users in RocketMQ are unavailable")
	// ErrNotCurrent means that nothing was changed, because the node may have missed a change.
	ErrNotCurrent = errors.New("a RocketMQ broker could not be read")
	// ErrNotShared means that a deletion applies on this node, and will reach the others later.
	ErrNotShared = errors.New("the deletion has not reached RocketMQ yet")
)

// Options configure a List. All fields are optional.
type Options struct {
	Path     string             // of the journal
	MaxBytes int64              // the memory at which new names are refused
	Now      func() time.Time   // the system clock
	Clock    replica.StoreClock // only on a standalone node
}

// Cluster connects a List to the other nodes.
type Cluster interface {
	// HasList reports whether this node has ever read the whole list. It does not block.
	HasList() bool
	// AllSupportUsers is false if a live node would ignore the list (store.FeatureUsers).
	AllSupportUsers() bool
	// CatchUp merges the changes that other nodes have acknowledged. With toAdd, it also sets up
	// what RocketMQ needs for the first user. current is false if a broker could not be read.
	CatchUp(ctx context.Context, toAdd bool) (current bool, err error)
	// Write stores notes in RocketMQ.
	Write(ctx context.Context, notes iter.Seq[[]byte]) error
}

// List is one node's set of users. It is safe for concurrent use.
type List struct {
	*replica.List[string, entry]
	opts    Options
	cluster Cluster // nil on a standalone node
	usage   usage
	graces  graces
	turns   turns
	hashing *semaphore.Weighted
	revoked atomic.Pointer[func(name string)]
	sweeps  int // since the last one that tolerated no replaced lines
}

// Open loads the journal, which need not exist. Close releases it.
func Open(o Options) (l *List, err error) {
	o.MaxBytes = min(cmp.Or(o.MaxBytes, maxBytes), maxBytes)
	if o.Clock != nil {
		o.Now = o.Clock.Wall
	} else if o.Now == nil {
		o.Now = time.Now
	}
	l = &List{opts: o, hashing: semaphore.NewWeighted(int64(hashers()) + 1)}
	l.List, err = replica.Open(o.Path, replica.Schema[string, entry]{
		Key: entry.name, Compare: entry.compare, Encode: func(e entry) string { return string(e) }, Parse: parseEntry,
		Format: Format(), Changed: l.changed, MaxMerged: 2 * maxBytes / entryOverhead,
	})
	if err != nil {
		return nil, err
	}
	return l, nil
}

// hashers returns how many chosen passwords one call hashes at a time. All calls together may hash
// one more, so that a single change does not wait for an import.
func hashers() int { return max(1, cores.Count()/2) }

// Join makes the list part of a cluster. It must be called before clients or operators use it.
func (l *List) Join(c Cluster) { l.cluster = c }

// OnRevoked sets the function that is called when a password of a user may have ended.
func (l *List) OnRevoked(f func(name string)) { l.revoked.Store(&f) }

func (l *List) notify(name string) {
	if f := l.revoked.Load(); f != nil {
		(*f)(name)
	}
}

func (l *List) changed(old, e entry) {
	l.usage.replace(old, e)
	l.watchGrace(e)
	l.notify(e.name()) // even a new user can end a password, if it overrides a password file
}

// Ready reports whether the node has the list. Until then, any user may exist or be revoked.
func (l *List) Ready() bool { return l.cluster == nil || l.cluster.HasList() }

// Hashes implements auth.UserList.
func (l *List) Hashes(name string) []string { return l.validHashes(l.Get(name)) }

// IsDeleted implements auth.UserList.
func (l *List) IsDeleted(name string) bool {
	e := l.Get(name)
	return e != "" && !e.isLive()
}

// DecoyHashes implements auth.UserList.
func (l *List) DecoyHashes(n uint64) []string { return l.validHashes(l.Pick(n)) }

func (l *List) validHashes(e entry) []string {
	f := e.fields()
	if f.hash == "" {
		return nil
	}
	hashes := []string{f.hash}
	for _, o := range l.stillValid(f.old) {
		hashes = append(hashes, o.hash)
	}
	return hashes
}

// User describes a user without revealing a secret.
type User struct {
	Name     string
	Revoked  bool
	Changed  time.Time
	OldUntil time.Time // when the last old password ends, or zero if none is valid
	ClientID string    // the only client ID that the user may use, if an import has set one
}

// Find returns a user or a tombstone.
func (l *List) Find(name string) (User, bool) {
	e := l.Get(name)
	if e == "" {
		return User{}, false
	}
	return l.describe(e), true
}

func (l *List) describe(e entry) User {
	f := e.fields()
	u := User{Name: f.name, Revoked: f.hash == "", Changed: time.UnixMilli(f.version).UTC(), ClientID: auth.TiedClientID(f.hash)}
	for _, o := range l.stillValid(f.old) {
		if end := l.wallEnd(o); end.After(u.OldUntil) {
			u.OldUntil = end
		}
	}
	return u
}

// Page returns, in order, up to limit users whose names contain a text and sort after a name.
func (l *List) Page(contains, after string, limit int) (page []User, more bool) {
	// Entries sort like their names, because no character of a name precedes the tab.
	var first []entry
	var beyond entry // the least entry that is known not to fit
	trim := func() {
		slices.Sort(first)
		if len(first) > limit {
			first, beyond = first[:limit], first[limit]
		}
	}

	// Trimming along the way bounds the memory, and lets most entries be skipped without decoding.
	for e := range l.All() {
		name := e.name()
		mayFit := name > after && (beyond == "" || e < beyond)
		if mayFit && strings.Contains(name, contains) && e.isLive() {
			first = append(first, e)
			if len(first) > 2*limit {
				trim()
			}
		}
	}
	trim()

	for _, e := range first {
		page = append(page, l.describe(e))
	}
	return page, beyond != ""
}

// Save writes the changes that were made in a cluster to the journal.
func (l *List) Save() error { return l.List.Save(replica.Synced) }

// Sweep compacts the journal. One goroutine calls it about once a minute.
//
// A revoked hash that stays in the file would become valid again if damage hit both a later line
// and the witness. Sweep therefore removes even a single one, at a rate that spares flash storage.
func (l *List) Sweep() error {
	const linesPerSweep = 1000
	slack := l.Len()
	l.sweeps++
	if l.sweeps*linesPerSweep >= l.Len() {
		l.sweeps, slack = 0, 0
	}
	return l.List.Sweep(slack)
}
