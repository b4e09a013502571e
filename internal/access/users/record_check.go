package users

import (
	"context"
	"iter"
)

// CheckRecords returns the reason why MergeRecords would currently refuse any number of valid
// records. It does not count on the room that their revocations free, because those may come last.
func (l *List) CheckRecords(ctx context.Context, records iter.Seq[Record]) error {
	if err := l.prepare(ctx, true); err != nil {
		return err
	}
	var more amount
	var swelling int64 // of existing users, which is allowed but takes room from new ones
	for r := range records {
		f, old := fields{name: r.Name, revoked: r.Revoked, version: r.Version, hash: r.Hash}, l.Get(r.Name)
		if f.compare(old.fields()) <= 0 {
			continue
		}
		for _, o := range r.Old {
			f.old = append(f.old, l.keep(o.Hash, maxKeepOld))
		}
		e := f.encode()
		if more.add(l.growth(e), 1); old.isLive() {
			swelling += int64(max(len(e)-len(old), 0))
		}
	}
	if more.bytes > 0 {
		more.bytes += swelling
	}
	release, err := l.reserve(more)
	if err == nil {
		release()
	}
	return err
}
