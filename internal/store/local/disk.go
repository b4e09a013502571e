package local

import (
	"cmp"
	"math"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// disk is the one account of the store's disk space. Every writer either asks it first or reports
// to it: the log, the view and its compactions, the topic index, kept messages, backups and
// imports. It distinguishes three amounts:
//
//	free       what the file system reports, plus the ballast, minus the writes since then
//	spare      free, minus the space that has been promised: to the view for records that it has
//	           not flushed, and to copies that are being written
//	available  spare, minus the space that a compaction of the view needs
//
// New messages are accepted while more than the reserve is available. admit.go decides which writes
// may use the reserve, and room.go frees space.
type disk struct {
	fs      vfs.FS
	dir     string
	reserve int64 // negative if the free space is not checked
	ballast ballast

	freeMu  sync.Mutex   // keeps a measurement from overwriting the effect of a later write
	free    atomic.Int64 // unlimited until it has been measured
	written int64        // bytes since the last measurement; guarded by freeMu
	claimed atomic.Int64
	queued  atomic.Int64 // the bytes that the log has admitted and not yet written

	// The bytes that writers have asked for since measureBefore last measured, and until then.
	asked, askedEarlier atomic.Int64

	// The view stores a copy of some records. These are the total sizes of those that have been
	// accepted, applied to the view, and flushed.
	viewAccepted, viewApplied, viewFlushed atomic.Int64
	viewSize                               atomic.Int64 // on disk, without the kept messages
	compactions                            kv.Compactions
}

const (
	unlimited = math.MaxInt64 / 4
	// measureEvery is the maximum number of bytes that are written between two measurements of the
	// free space.
	measureEvery = 8 << 20
	// maxCompaction is the most space that is set aside for a compaction. A small view is compacted
	// as a whole, but a large one has several levels, and is compacted a few tables at a time.
	maxCompaction = 512 << 20
	// lastBytes is the space that only writes which cannot be refused may use; see admit.go.
	lastBytes = 64 << 10
)

// The default reserve and segment size, on a disk of 2 GiB or more.
const (
	defaultReserve     = 256 << 20
	defaultSegmentSize = 64 << 20
)

// fitToDisk fills in the options whose defaults follow the size of the disk. That size is the space
// that the store could use, so it excludes the files of other programs.
func (o *Options) fitToDisk() {
	reserve := int64(defaultReserve)
	if u, err := o.FS.GetDiskUsage(o.Dir); err == nil && u.TotalBytes > 0 && u.AvailBytes < 8*defaultReserve {
		size := int64(u.AvailBytes + bytesBelow(o.FS, o.Dir))
		reserve = min(max(size/8&^(1<<20-1), 2<<20), reserve)
	}
	// Deleting a segment takes room for a copy of its pending messages.
	segment := min(reserve/4, cmp.Or(o.RetentionBytes/8, defaultSegmentSize))
	setDefault(&o.DiskReserve, reserve)
	setDefault(&o.SegmentSize, max(segment, 1<<20))
}

// bytesBelow returns the size of a file or a directory tree. Files that are deleted in the meantime
// count as empty.
func bytesBelow(fsys vfs.FS, path string) (total uint64) {
	info, err := fsys.Stat(path)
	if err != nil {
		return 0
	}
	if !info.IsDir() {
		return uint64(info.Size())
	}
	names, _ := fsys.List(path)
	for _, name := range names {
		total += bytesBelow(fsys, fsys.PathJoin(path, name))
	}
	return total
}

func (d *disk) init(o *Options) {
	d.fs, d.dir, d.reserve = o.FS, o.Dir, o.DiskReserve
	d.free.Store(unlimited)
	d.compactions.Claim = d.claimForCompaction
}

// measure asks the file system for the free space. If it cannot say, the store relies on write
// errors.
func (d *disk) measure() {
	d.freeMu.Lock()
	defer d.freeMu.Unlock()
	d.measureLocked()
}

func (d *disk) measureLocked() {
	if d.written = 0; d.reserve < 0 {
		return
	}
	if u, err := d.fs.GetDiskUsage(d.dir); err == nil {
		d.free.Store(int64(min(u.AvailBytes, unlimited/2)) + d.ballast.size())
	}
}

// measureBefore is called before a writer asks for n bytes. Another program can fill the disk at
// any time, so the writes that are admitted on an old measurement have to fit into the ballast.
func (d *disk) measureBefore(n int) {
	limit := min(measureEvery, d.reserve/16)
	if d.ballast.fs != nil {
		limit = min(limit, max(d.ballast.size(), ballastPiece)/4)
	}
	if d.asked.Add(int64(n)) >= limit && d.isMeasured() {
		d.askedEarlier.Add(d.asked.Swap(0))
		d.measure()
	}
}

func (d *disk) isMeasured() bool { return d.free.Load() != unlimited }

// recordWrite accounts for n bytes that have been written, and reports whether it measured the free
// space again.
func (d *disk) recordWrite(n int64) (measured bool) {
	if !d.isMeasured() {
		return false
	}
	d.freeMu.Lock()
	defer d.freeMu.Unlock()
	free := d.free.Add(-n)
	if d.written += n; d.written < min(measureEvery, d.reserve/8, free/8) {
		return false
	}
	d.measureLocked()
	return true
}

func (d *disk) unflushed() int64 { return d.viewAccepted.Load() - d.viewFlushed.Load() }

func (d *disk) spare() int64 { return d.free.Load() - d.unflushed() - d.claimed.Load() }

// spareForCopies also excludes the batches that are waiting, because their writes must not fail.
func (d *disk) spareForCopies() int64 { return d.spare() - d.queued.Load() }

// available lets a compaction use a quarter of the reserve, so a small view costs nothing extra.
// The output of a running compaction is already missing from the free space.
func (d *disk) available() int64 {
	compaction := min(d.viewSize.Load()+d.unflushed(), maxCompaction)
	return d.spare() + d.compactions.Written() - max(compaction-max(d.reserve, 0)/4, 0)
}

// lacks reports whether there is too little space for n more bytes of messages. A large message may
// take half of the reserve.
func (d *disk) lacks(n int64) bool { return d.available() < max(d.reserve, d.reserve/2+n) }

// claim sets space aside for a copy that frees more space than it takes, and reports whether the
// copy fits. The caller must then call release.
func (d *disk) claim(n int64) bool {
	d.measure()
	if n > 0 && d.spareForCopies()-n < lastBytes {
		return false
	}
	d.claimed.Add(n)
	return true
}

func (d *disk) release(n int64) {
	d.measure()
	d.claimed.Add(-n)
}

// claimForCompaction leaves some space for the writes that continue during the compaction.
func (d *disk) claimForCompaction(n int64) bool {
	if d.spareForCopies()-n < min(d.reserve/8, 1<<20) {
		return false
	}
	d.recordWrite(n)
	return true
}

// takeOptional reports whether a file of n bytes fits above the reserve, and if so, deducts its
// size. It is for files that the store can do without, such as those of the topic index.
func (d *disk) takeOptional(n int64) bool {
	d.freeMu.Lock()
	defer d.freeMu.Unlock()
	if d.measureLocked(); !d.isMeasured() {
		return true
	}
	if d.available()-d.queued.Load()-n <= d.reserve {
		return false
	}
	d.free.Add(-n)
	return true
}
