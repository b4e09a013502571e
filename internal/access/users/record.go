package users

import (
	"cmp"
	"context"
	"iter"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
)

// Record is a user or a tombstone in an export. It contains secrets. See fields for the versions.
type Record struct {
	Name             string
	Revoked, Version int64
	SinceReset       int64
	Hash             string // empty in a tombstone
	Old              []OldPassword
}

// OldPassword is a password that a rotation has kept.
type OldPassword struct {
	Hash  string
	Until time.Time
}

func (r *Record) fields() fields {
	return fields{name: r.Name, revoked: r.Revoked, version: r.Version, sinceReset: r.SinceReset, hash: r.Hash}
}

// Validate checks a record. Its errors wrap ErrInvalid and contain no secret.
func (r *Record) Validate() error {
	const maxVersion = 200_000_000_000_000 // it has to be a time with a year of four digits
	deleted, hasVersionOfDeletion := r.Hash == "", r.Version == r.Revoked
	switch {
	case !r.fields().isOrdered() || r.Version > maxVersion || deleted != hasVersionOfDeletion:
		return invalid("its versions are inconsistent")
	case len(r.Old) > maxOld || (deleted && len(r.Old) > 0):
		// A login tries every hash. Enough of them would also exceed maxEntry, so that the other
		// nodes skip the line, and this node finds its journal damaged at the next start.
		return invalid("it has too many old passwords")
	case deleted:
		return checkName(r.Name)
	}

	err := cmp.Or(checkName(r.Name), checkHash(r.Hash))
	for _, o := range r.Old {
		err = cmp.Or(err, checkHash(o.Hash))
	}
	return err
}

// Records returns all users and tombstones, including every change that has been acknowledged.
func (l *List) Records(ctx context.Context) (iter.Seq[Record], error) {
	if err := l.Refresh(ctx); err != nil {
		return nil, err
	}
	return func(yield func(Record) bool) {
		for e := range l.All() {
			f := e.fields()
			r := Record{Name: f.name, Revoked: f.revoked, Version: f.version, SinceReset: f.sinceReset, Hash: f.hash}
			for _, o := range l.stillValid(f.old) {
				r.Old = append(r.Old, OldPassword{o.hash, l.wallEnd(o)})
			}
			if !yield(r) {
				return
			}
		}
	}, nil
}

// MergeRecords stores the records that are newer than the list's entries, as if they came from
// another node, and returns their number.
func (l *List) MergeRecords(ctx context.Context, records []Record) (applied int, err error) {
	_, err = l.prepare(ctx, true)
	if err := cmp.Or(checkBatch(len(records)), err); err != nil {
		return 0, err
	}
	var entries []entry
	for _, r := range records {
		if err := r.Validate(); err != nil {
			return 0, err
		}
		if e := l.entryOf(&r); e != "" {
			entries = append(entries, e)
		}
	}
	if err := l.store(ctx, entries, replica.Synced); err != nil {
		return 0, err
	}
	return len(entries), nil
}

// CheckRecords returns the reason why MergeRecords would currently refuse any number of valid
// records. It does not count on the room that their revocations free, because those may come last.
func (l *List) CheckRecords(ctx context.Context, records iter.Seq[Record]) error {
	if _, err := l.prepare(ctx, true); err != nil {
		return err
	}
	var more amount
	var swelling int64 // of existing users, which is allowed but takes room from new ones
	for r := range records {
		e, old := l.entryOf(&r), l.Get(r.Name)
		if e == "" {
			continue
		}
		more.add(l.growth(e), 1)
		if old.isLive() {
			swelling += int64(max(len(e)-len(old), 0))
		}
	}
	if more.bytes > 0 {
		more.bytes += swelling
	}
	return l.checkRoom(more)
}

// entryOf converts a record, unless the list has the same or a newer version.
func (l *List) entryOf(r *Record) entry {
	f := r.fields()
	if f.compare(l.Get(r.Name).fields()) <= 0 {
		return ""
	}
	for _, o := range r.Old {
		f.old = append(f.old, l.keep(o.Hash, min(o.Until.Sub(l.opts.Now()), maxKeepOld)))
	}
	f.old = l.stillValid(f.old)
	return f.encode()
}
