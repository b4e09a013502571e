// Package space accounts for the disk space of the embedded store.
//
// Every writer in the data directory reserves its space in one Ledger. The ledger only measures and
// counts. Its decisions are pure functions of a Usage and a State: Admit decides whether a write
// may proceed, and Next decides how the reclaimer frees space. They keep two rules:
//
//   - Reservations never exceed the free space, except for writes that cannot be refused.
//   - A write that the reclaimer waits for never waits for the reclaimer.
package space

import (
	"cmp"
	"math"
)

const (
	// The default sizes, on a disk of 2 GiB or more.
	defaultReserve = 256 << 20
	defaultSegment = 64 << 20

	// unlimited stands for an amount of space that is not known.
	unlimited = math.MaxInt64 / 4
	// maxCompaction is the most space that is set aside for a compaction. A small view is compacted
	// as a whole, but a large one has several levels, and is compacted a few tables at a time.
	maxCompaction = 512 << 20
	// lastBytes is the space that only writes which cannot be refused may use.
	lastBytes = 64 << 10
)

// Sizes holds the settings whose defaults follow the size of the disk. 0 selects the default.
type Sizes struct {
	Reserve int64 // messages stop at this much free space; negative if it is not checked
	Segment int64
}

// fit fills in the defaults for a disk of the given size.
func (s Sizes) fit(disk, retentionBytes int64) Sizes {
	reserve := min(max(disk/8&^(1<<20-1), 2<<20), defaultReserve)
	// Deleting a segment takes room for a copy of its pending messages.
	segment := min(reserve/4, cmp.Or(retentionBytes/8, defaultSegment))
	return Sizes{cmp.Or(s.Reserve, reserve), cmp.Or(s.Segment, max(segment, 1<<20))}
}

// fullBallast returns the part of the reserve that is held in files.
func (s Sizes) fullBallast() int64 { return min(max(s.Reserve/4, ballastPiece), maxBallast) }

// KeptTable returns the size at which a table of kept messages ends. Replacing a table takes that
// much space in addition, and a table keeps its space until all of its messages are gone.
func (s Sizes) KeptTable() int64 {
	size := min(s.Segment/2, 16<<20)
	if s.Reserve > 0 {
		size = min(size, s.Reserve/8)
	}
	return size
}

// MayKeepEarly reports whether the view may hold n bytes of kept messages while there is no
// shortage. They are limited because every startup verifies the whole view.
func (s Sizes) MayKeepEarly(n int64) bool { return s.Reserve <= 0 || n <= s.Reserve/2 }

// MaxUnflushed returns how much the view may hold in memory. It must be able to flush into the
// ballast, and still leave room for draining. The largest ballast covers Pebble's own limit.
func (s Sizes) MaxUnflushed() int64 {
	if s.Reserve <= 0 || s.fullBallast() == maxBallast {
		return unlimited
	}
	return s.fullBallast() / 2
}

// IsNegligible reports whether n bytes are too few to explain a full disk.
func (s Sizes) IsNegligible(n int64) bool { return n < s.Reserve/16 }

// Usage is a reading of a Ledger, in bytes.
type Usage struct {
	Sizes
	Free       int64 // as last measured, plus the ballast, minus the writes since then
	Ballast    int64
	Promised   int64 // the open reservations, and Unflushed
	Unflushed  int64 // the view's copies of records, which it has yet to write
	View       int64 // the part of the view that Pebble compacts
	Compacting int64 // the output of the running compaction so far
}

// IsMeasured reports whether the free space is known. If not, it counts as unlimited.
func (u Usage) IsMeasured() bool { return u.Free != unlimited }

// Spare returns the space that has not been promised to any writer.
func (u Usage) Spare() int64 { return u.Free - u.Promised }

// lasting returns the spare space after the running compaction has freed its input.
func (u Usage) lasting() int64 { return u.Spare() + u.Compacting }

// forCompaction returns the space that is set aside for a compaction of the view. It may also use a
// quarter of the reserve, so a small view costs nothing extra.
func (u Usage) forCompaction() int64 {
	return max(min(u.View+u.Unflushed, maxCompaction)-max(u.Reserve, 0)/4, 0)
}

// Available returns the amount that is compared with the reserve. The space that a running
// compaction will return counts, but not so much of it that a message could reach the ballast.
func (u Usage) Available() int64 {
	return min(u.lasting()-u.forCompaction(), u.Spare()+u.Reserve/2-u.Ballast)
}

// required returns how much must be available for a message of n bytes. A large one may take half
// of the reserve.
func (u Usage) required(n int64) int64 { return max(u.Reserve, u.Reserve/2+n) }

// Lacks reports whether there is too little space for n more bytes of messages.
func (u Usage) Lacks(n int64) bool { return u.Available() < u.required(n) }

// Shortage returns how many bytes should be freed so that n bytes can be written. It aims for some
// headroom, so that publishers do not have to wait, and so that forCopy bytes remain for a
// segment's pending messages. A segment that cannot be copied keeps later ones from being deleted.
func (u Usage) Shortage(n, forCopy int64) int64 {
	target := max(u.Reserve, forCopy) + min(u.Reserve/2, 2*u.Segment)
	return max(target, u.required(n)) - u.Available()
}

// MayPreallocate reports whether n bytes can be spent on making later writes faster.
func (u Usage) MayPreallocate(n int64) bool { return u.Spare()-u.Ballast >= lastBytes+4*n }

// MinGain returns the least space that is worth an extra flush or copy on a full disk.
func (u Usage) MinGain() int64 { return min(u.Reserve, u.Spare()) / 16 }

// MinSealed returns the size from which the last segment is closed so that it can be deleted.
func (u Usage) MinSealed() int64 {
	if u.Reserve <= 0 {
		return u.Segment / 16
	}
	return min(u.Segment, u.Reserve, max(u.Spare(), lastBytes)) / 16
}

// MayCompactAgain reports whether to retry a compaction that has run out of space. pausedAt is the
// spare space at that time, or 0 if it has only just happened.
func (u Usage) MayCompactAgain(pausedAt int64) bool {
	if pausedAt == 0 {
		return !u.Lacks(0) && u.View < maxCompaction
	}
	return u.Spare() > pausedAt+pausedAt/4
}
