// Package transfer exports a store's sessions, retained messages and users to a file, and imports
// them from one. It works on both stores, with or without a running node. docs/design/import.md
// explains how an imported session gets exactly its own messages from a shared log.
package transfer

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/delayed"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/session/share"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Store is the part of a store that transfers use.
type Store interface {
	store.Store
	store.Directory
}

// Cluster is the additional state of a clustered store; see sessionlog.Core.
type Cluster interface {
	WholeShare(filter string) (*store.Share, error)
	CheckComplete() error
	AllSupport(store.Feature) bool
}

// Options configure a Transfer.
type Options struct {
	Store   Store
	Cluster Cluster // nil for the embedded store
	Groups  *share.Groups
	Users   *users.List // may be nil in tests
	// BatchBytes limits the messages that an import is writing, and what an import or an export
	// remembers of earlier ones. The default is 8 MiB.
	BatchBytes int64
	// AcceptsUsers reports whether a listener has the login method users.
	AcceptsUsers func() bool
	// Reserve is session.Manager.Reserve, or nil if no clients can connect to this process.
	Reserve func(client string) (release func())
	// Stopped says that no client can connect, either to this process or to another node.
	Stopped bool
	// Imported, if set, is called after each import.
	Imported func(context.Context)
	// Stored is session.Manager.Stored. If it is nil, every session may read every topic.
	Stored func(*store.Session) *session.Stored
	// Clock is the clock of the store.
	Clock *store.Clock
	// Dir is where imports keep their journals and temporary files. It is created when needed.
	Dir string
	// NoJournal turns the journals off. It is for a store that is not persistent.
	NoJournal bool
	// The budgets for the copy of an uploaded file and for the journal. They are nil unless Dir is
	// on the disk of the embedded store.
	WriteCopy, WriteJournal Budget
	// BeginImport is the method of local.Store, or nil.
	BeginImport func() (end func() error)

	Retain           bool // retained messages are enabled
	P2P              bool // see session.Options
	MaxSessions      int64
	MaxSubscriptions int
	MaxSessionExpiry time.Duration // negative for no limit
	MaxDelayed       delayed.Limits
}

// Transfer exports from and imports into one store. It is safe for concurrent use.
type Transfer struct {
	opts      Options
	importing sync.Mutex // held during an import; never waited for
	// holds a value during ImportUsers, which bounds its memory and disk space
	importingUsers chan struct{}
}

// New returns a Transfer for a store that has been started.
func New(o Options) *Transfer {
	if o.Stored == nil {
		o.Stored = session.StoredWithoutNode(session.Options{Store: o.Store})
	}
	if o.Users == nil {
		o.Users, _ = users.Open(users.Options{}) // cannot fail without a file
		o.AcceptsUsers = func() bool { return false }
	}
	if o.Reserve == nil {
		var reserved sync.Map // a file may list a client ID twice
		o.Reserve = func(client string) func() {
			if _, taken := reserved.LoadOrStore(client, nil); taken {
				return nil
			}
			return func() { reserved.Delete(client) }
		}
	}
	return &Transfer{opts: o, importingUsers: make(chan struct{}, 1)}
}

// StartWithoutNode starts a store that no session.Manager uses, and returns its groups.
func StartWithoutNode(s store.Store, log *slog.Logger) (*share.Groups, error) {
	s.Start(store.Events{})
	// The groups have no connected members, so their tasks are never used.
	return share.Load(share.Options{
		Store: s, Router: router.New(), Log: throttle.New(log, time.Minute, time.Now), Task: func(func() bool) func() { return func() {} },
		Dropped: new(drop.Ledger),
	})
}

// clock converts between the wall times of a file and store times. It is pinned, because a step of
// the system clock during a transfer would otherwise reorder delayed messages.
type clock struct{ *store.Clock }

func (t *Transfer) clock() clock { return clock{t.opts.Clock.Pin(t.opts.Clock.Ahead())} }

// importClock returns the clock for a file that was created at the given time, if that is known.
// When one of the two machines is still in 1970, everything would expire either at once or never.
// The file is then assumed to be new.
func (t *Transfer) importClock(created time.Time) clock {
	c := t.clock()
	if !created.IsZero() && store.IsClockUnset(created) != store.IsClockUnset(c.Wall()) {
		return clock{c.Pin(created.UnixMilli() - c.Now().UnixMilli())}
	}
	return c
}

// toFile converts a store time in Unix milliseconds. 0 becomes the zero Time.
func (c clock) toFile(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	const latest = 253_000_000_000_000 // RFC 3339 ends with the year 9999
	return c.ToWall(min(max(ms, 0), latest-max(c.Ahead(), 0))).UTC()
}

// toStore is the inverse of toFile.
func (c clock) toStore(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return max(c.FromWall(t), 1)
}

func (c clock) hasPassed(t time.Time) bool { return !t.IsZero() && c.Wall().After(t) }

// Budget runs a write of the given size if the disk has room for it. It may repeat a failed one.
type Budget func(bytes int64, write func() error) error

func (b Budget) write(w io.Writer, p []byte) (done int, err error) {
	if b == nil {
		return w.Write(p)
	}
	err = b(int64(len(p)), func() error {
		n, err := w.Write(p[done:])
		done += n
		return err
	})
	return done, err
}

func (o *Options) batchBytes() int64 { return cmp.Or(o.BatchBytes, 8<<20) }
