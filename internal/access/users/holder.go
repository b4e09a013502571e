package users

import (
	"fmt"
	"strings"
	"time"
)

// A name that is created again after a deletion may belong to somebody else, who must not read what
// was published for its former holder. A rotation or a new password does not change the holder.

// recreatedMark stores fields.recreated in place of an old hash. Version 0.8 takes it for a
// password that ended in 1970.
const (
	recreatedPrefix = "recreated:"
	recreatedMark   = recreatedPrefix + "%d:%d"
	maxMarkSize     = 42 // with both times and its separators
)

// instant is a time in Unix milliseconds. As in oldHash, store is 0 in a cluster.
type instant struct{ wall, store int64 }

// parse sets t if text is a recreatedMark.
func (t *instant) parse(text string) bool {
	if !strings.HasPrefix(text, recreatedPrefix) {
		return false
	}
	_, err := fmt.Sscanf(text, recreatedMark, &t.wall, &t.store)
	return err == nil
}

func (l *List) currentTime() instant {
	t := instant{wall: l.opts.Now().UnixMilli()}
	if l.opts.Clock != nil {
		t.store = l.opts.Clock.Now().UnixMilli()
	}
	return t
}

// HeldSince returns the store time up to which a name has belonged to a former holder, in Unix
// milliseconds. ok is false if the name has never been deleted.
func (l *List) HeldSince(name string) (ms int64, ok bool) {
	f := l.Get(name).fields()
	since := max(f.revoked, f.recreated.wall) // without the mark, only the deletion is known
	switch {
	case f.revoked == 0:
		return 0, false
	case l.opts.Clock == nil:
		return since, true
	case f.recreated.store != 0:
		return f.recreated.store, true
	}
	return l.opts.Clock.FromWall(time.UnixMilli(since)), true
}

// Deletion describes the latest deletion of a name.
type Deletion struct {
	// Version increases with each deletion. It is 0 if the name has never been deleted.
	Version int64
	// IsCurrent means that the name has not been created again since.
	IsCurrent bool
	// Recreated is the store time at which the name was created again, in Unix milliseconds. It is
	// 0 if that is unknown, as it is after an import, or if version 0.8 has done it.
	Recreated int64
}

// Disowns reports whether a session belongs to a former holder of a name that has been created
// again. mark is the Version that its user had when it last used the session. A session without a
// mark may also come from an import or from version 0.8, so it must be older than the name too.
func (d Deletion) Disowns(mark, created int64) bool {
	return d.Recreated != 0 && mark < d.Version && created <= d.Recreated
}

// LastDeletion returns the latest deletion of a name. l may be nil.
func (l *List) LastDeletion(name string) Deletion {
	if l == nil {
		return Deletion{}
	}
	f := l.Get(name).fields()
	d := Deletion{Version: f.revoked, IsCurrent: f.revoked != 0 && f.hash == "", Recreated: f.recreated.wall}
	if l.opts.Clock != nil {
		d.Recreated = f.recreated.store
	}
	return d
}
