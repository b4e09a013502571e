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

// The default sizes. They follow the size of the disk, within bounds.
const (
	// defaultReserve is the reserve on a disk of largeDisk or more. A reserve that kept growing
	// with the disk would only waste space, because the writes that it protects do not grow.
	defaultReserve = 256 << 20
	// minReserve is the reserve on the smallest disks. It holds a copy of a minSegment, and still
	// leaves room for a piece of ballast and lastBytes.
	minReserve = 2 << 20
	// reservesPerDisk makes the reserve an eighth of a small disk, which leaves most of the disk to
	// messages.
	reservesPerDisk = 8
	// reserveUnit rounds the reserve down to a size that is easy for operators to read.
	reserveUnit = 1 << 20
	// largeDisk is the size from which the defaults no longer depend on the disk.
	largeDisk = reservesPerDisk * defaultReserve

	// defaultSegment and minSegment bound the size of a segment. Space is freed one segment at a
	// time, so larger segments would free it late. Smaller ones would mean more files, and more
	// flushes of the view.
	defaultSegment = 64 << 20
	minSegment     = 1 << 20
	// segmentsPerReserve makes a segment much smaller than the reserve, because deleting a segment
	// takes room for a copy of its pending messages.
	segmentsPerReserve = 4
	// segmentsPerRetention keeps the log close to retentionBytes. Deleting one segment removes only
	// an eighth of it.
	segmentsPerRetention = 8

	// maxKeptTable limits a table of kept messages, because the whole table is rewritten in order
	// to drop some of them.
	maxKeptTable = 16 << 20
)

const (
	// unlimited stands for an amount of space that is not known. It is far enough below the largest
	// int64 that sums with it do not overflow.
	unlimited = math.MaxInt64 / 4
	// vast is the most free space that a measurement yields. It must not add up to unlimited.
	vast = unlimited / 2
	// maxCompaction is the most space that is set aside for a compaction. A small view is compacted
	// as a whole, but a large one has several levels, and is compacted a few tables at a time.
	maxCompaction = 512 << 20
	// lastBytes is the space that only writes which cannot be refused may use. Their records are
	// small, and a larger amount would keep sessions from resuming on a nearly full disk.
	lastBytes = 64 << 10

	// headroomSegments is how many segments the reclaimer tries to free in advance, so that
	// publishers can fill one while it deletes the next.
	headroomSegments = 2
	// deferrableMargin is how many times its own size a write that can be put off needs to find
	// free. Such a write must not be the one that fills the disk.
	deferrableMargin = 4
)

// negligiblePart returns the part of an amount of space that is too small to act on. With a much
// smaller part, a full disk would keep the store flushing and copying for a few bytes at a time.
// With a much larger one, publishes would be refused although useful space could be freed.
func negligiblePart(n int64) int64 { return n / 16 }

// Sizes holds the settings whose defaults follow the size of the disk. 0 selects the default.
type Sizes struct {
	Reserve int64 // messages stop at this much free space; negative if it is not checked
	Segment int64
}

// fit fills in the defaults for a disk of the given size.
func (s Sizes) fit(disk, retentionBytes int64) Sizes {
	reserve := (disk / reservesPerDisk) &^ (reserveUnit - 1)
	reserve = min(max(reserve, minReserve), defaultReserve)

	forRetention := cmp.Or(retentionBytes/segmentsPerRetention, defaultSegment)
	segment := min(reserve/segmentsPerReserve, forRetention)
	segment = max(segment, minSegment)

	return Sizes{Reserve: cmp.Or(s.Reserve, reserve), Segment: cmp.Or(s.Segment, segment)}
}

// favoredShare returns the part of some space that Favored writes may use. That space is normally
// the reserve. The other half is left to the writes that lead out of a full disk.
func favoredShare(n int64) int64 { return n / 2 }

// messageFloor returns the part of the reserve that even a large message must leave. Such a message
// may take the other half, or it could be refused on a disk that accepts all smaller ones.
func (s Sizes) messageFloor() int64 { return s.Reserve / 2 }

// compactionShare returns the part of the reserve that a compaction of the view is expected to use.
// A larger part would leave too little for the other writes that use the reserve.
func (s Sizes) compactionShare() int64 { return max(s.Reserve, 0) / 4 }

// headroom returns how much the reclaimer tries to keep free in addition to the reserve. It is
// limited by the reserve, so that large segments do not make it empty a small disk.
func (s Sizes) headroom() int64 { return min(s.Reserve/2, headroomSegments*s.Segment) }

// fullBallast returns the part of the reserve that is held in files.
func (s Sizes) fullBallast() int64 {
	// Favored writes may not use the ballast, so it has to stay well clear of their share.
	const ballastsPerReserve = 4
	return min(max(s.Reserve/ballastsPerReserve, ballastPiece), maxBallast)
}

// KeptTable returns the size at which a table of kept messages ends. Replacing a table takes that
// much space in addition, and a table keeps its space until all of its messages are gone.
func (s Sizes) KeptTable() int64 {
	// Kept messages are freed in smaller steps than the segments that they came from.
	const tablesPerSegment = 2
	size := min(s.Segment/tablesPerSegment, maxKeptTable)

	// On a full disk, the replacement has to fit into whatever is left of the reserve.
	const tablesPerReserve = 8
	if s.Reserve > 0 {
		size = min(size, s.Reserve/tablesPerReserve)
	}
	return size
}

// MayKeepEarly reports whether the view may hold n bytes of kept messages while there is no
// shortage. They are limited because every startup verifies the whole view.
func (s Sizes) MayKeepEarly(n int64) bool { return s.Reserve <= 0 || n <= s.maxKeptEarly() }

// maxKeptEarly returns the limit of MayKeepEarly. It follows the reserve, so that it is small on a
// small disk, and bounded on a large one.
func (s Sizes) maxKeptEarly() int64 { return s.Reserve / 2 }

// MaxUnflushed returns how much the view may hold in memory. It must be able to flush into the
// ballast, and still leave room for draining. The largest ballast covers Pebble's own limit.
func (s Sizes) MaxUnflushed() int64 {
	if s.Reserve <= 0 || s.fullBallast() == maxBallast {
		return unlimited
	}
	return ballastShare(s.fullBallast())
}

// IsNegligible reports whether n bytes are too few to explain a full disk.
func (s Sizes) IsNegligible(n int64) bool { return n < negligiblePart(s.Reserve) }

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

// HasLimit reports whether Free is a real amount, which is worth showing to an operator.
func (u Usage) HasLimit() bool { return u.Free < vast/2 }

// BelowWarning returns how far the free space is below the level at which operators are warned.
func (u Usage) BelowWarning() int64 { return 2*u.Reserve - u.Free }

// Spare returns the space that has not been promised to any writer.
func (u Usage) Spare() int64 { return u.Free - u.Promised }

// lasting returns the spare space after the running compaction has freed its input.
func (u Usage) lasting() int64 { return u.Spare() + u.Compacting }

// forCompaction returns the space that is set aside for a compaction of the view. It may also use
// its share of the reserve, so a small view costs nothing extra.
func (u Usage) forCompaction() int64 {
	output := min(u.View+u.Unflushed, maxCompaction)
	return max(output-u.compactionShare(), 0)
}

// Available returns the amount that is compared with the reserve. The space that a running
// compaction will return counts, but not so much of it that a message could reach the ballast.
func (u Usage) Available() int64 {
	afterCompaction := u.lasting() - u.forCompaction()
	// The floor cancels out against required, which leaves the spare space without the ballast.
	withoutBallast := u.Spare() + u.messageFloor() - u.Ballast
	return min(afterCompaction, withoutBallast)
}

// required returns how much must be available for a message of n bytes. A large one may take half
// of the reserve.
func (u Usage) required(n int64) int64 { return max(u.Reserve, u.messageFloor()+n) }

// Lacks reports whether there is too little space for n more bytes of messages.
func (u Usage) Lacks(n int64) bool { return u.Available() < u.required(n) }

// Shortage returns how many bytes should be freed so that n bytes can be written. It aims for some
// headroom, so that publishers do not have to wait, and so that forCopy bytes remain for a
// segment's pending messages. A segment that cannot be copied keeps later ones from being deleted.
func (u Usage) Shortage(n, forCopy int64) int64 {
	target := max(u.Reserve, forCopy) + u.headroom()
	return max(target, u.required(n)) - u.Available()
}

// MayPreallocate reports whether n bytes can be spent on making later writes faster.
func (u Usage) MayPreallocate(n int64) bool {
	return u.Spare()-u.Ballast >= lastBytes+deferrableMargin*n
}

// IsNearReserve reports whether n bytes are a large part of the space that is left for messages.
func (u Usage) IsNearReserve(n int64) bool { return u.Available()-u.Reserve < deferrableMargin*n }

// MinGain returns the least space that is worth an extra flush or copy on a full disk.
func (u Usage) MinGain() int64 { return negligiblePart(min(u.Reserve, u.Spare())) }

// MinSealed returns the size from which the last segment is closed so that it can be deleted.
func (u Usage) MinSealed() int64 {
	if u.Reserve <= 0 {
		return negligiblePart(u.Segment)
	}
	return negligiblePart(min(u.Segment, u.Reserve, max(u.Spare(), lastBytes)))
}

// MayCompactAgain reports whether to retry a compaction that has run out of space. pausedAt is the
// spare space at that time, or 0 if it has only just happened.
func (u Usage) MayCompactAgain(pausedAt int64) bool {
	if pausedAt == 0 {
		return !u.Lacks(0) && u.View < maxCompaction
	}

	// With about the same space, the compaction would only write its output and fail again.
	minGrowth := pausedAt / 4
	return u.Spare() > pausedAt+minGrowth
}
