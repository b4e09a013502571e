package local

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/retaindb"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// sessionView is the Pebble database that holds the state derived from the log. One goroutine at a
// time updates it, either the finisher or Open during replay. Any goroutine may read it.
type sessionView struct {
	s     *Store
	db    *pebble.DB
	opts  *kv.OpenOptions
	state viewState // as of the last applied batch; only the updating goroutine uses it
	tally view.Tally
	quota retaindb.Quota

	retained, retainedBytes atomic.Int64 // copies of the state fields for other goroutines
	hasQueued               atomic.Bool  // likewise

	// marks is the index entry of the last block of the log. Only the updating goroutine uses it.
	marks marks
	// current is reused for each transaction. Only the updating goroutine uses it.
	current txn

	written atomic.Int64 // state.next as last written to Pebble
	first   int64        // first offset of the log according to the view, as of Open
	flushMu sync.Mutex
	// flushed is state.next as of the last flush. A replay never has to apply records below it. It
	// is guarded by flushMu.
	flushed int64
	// The total sizes of the copies of records that have been applied to the view, and flushed.
	appliedBytes, flushedBytes atomic.Int64
}

func (v *sessionView) unflushedBytes() int64 { return v.appliedBytes.Load() - v.flushedBytes.Load() }

// viewState records how far the view reflects the log. It is written with every update of the view.
type viewState struct {
	next     int64 // the view reflects every record below this offset
	durable  int64 // the log was synced up to this offset, so a shorter log has lost data
	run      int64 // offset of the last kindStart record
	sessions int64

	retained, retainedBytes int64 // number of retained messages and their size in the view

	hasQueued bool // some message has had store.Record.Queued; omitted if false
}

func (v viewState) appendTo(b []byte) []byte {
	b = binary.AppendVarint(b, v.next)
	b = binary.AppendVarint(b, v.durable)
	b = binary.AppendVarint(b, v.run)
	b = binary.AppendVarint(b, v.sessions)
	b = binary.AppendVarint(b, v.retained)
	b = binary.AppendVarint(b, v.retainedBytes)
	if v.hasQueued {
		b = append(b, 1)
	}
	return b
}

func (v *viewState) decode(b []byte) error {
	d := view.Decoder{B: b}
	v.next, v.durable, v.run, v.sessions = d.Int(), d.Int(), d.Int(), d.Int()
	v.retained, v.retainedBytes = d.Int(), d.Int()
	v.hasQueued = len(d.B) > 0
	return d.Err
}

// ViewFiles is the maximum number of files that the view keeps open.
const ViewFiles = 200

// openView opens the view in the store's directory, creating it if necessary.
func openView(s *Store) (*sessionView, error) {
	v := &sessionView{s: s}
	dir := s.dir.path(ViewDir)
	v.opts = &kv.OpenOptions{
		Bulk: keyKept, Compactions: &s.compactions,
		Dir: dir, FS: s.opts.FS, Locked: true, Checkpoints: s.dir.path(snapshotDir), Files: ViewFiles,
		// Pebble charges its two memtables to the cache, which leaves a third for blocks.
		CacheBytes: s.opts.ViewBytes, MemTableBytes: uint64(s.opts.ViewBytes / 3),
		Failed: s.failure.get,
		Fail: func(err error) {
			s.fail("maintain the view", err) //nolint:errcheck // fail records the error
		},
		Warn: func(text string) { s.limitedLog.Warn("warning from the session view's database", "text", text) },
	}
	db, err := kv.Open(v.opts)
	if err != nil {
		return nil, err
	}
	v.db = db
	v.quota = retaindb.Quota{
		Topics: s.opts.MaxRetained, Bytes: s.opts.MaxRetainedBytes, Shares: s.opts.Shares,
		DB: db, Kind: keyRetained, CountKey: retainedCountKey, Describe: s.describeRetained, StoredSize: storedSize,
		Totals: func() (int64, int64) { return v.retained.Load(), v.retainedBytes.Load() },
	}
	err = errors.Join(v.readExtent(db), v.tally.Load(db))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("read the view in %s: %w", dir, err), db.Close())
	}
	v.publish()
	v.flushed = v.state.next
	return v, nil
}

// readExtent sets v.state and v.first, which describe the part of the log that db reflects.
func (v *sessionView) readExtent(db pebble.Reader) error {
	if err := loadKey(db, keyState, v.state.decode); err != nil {
		return err
	}
	return loadKey(db, keyFirst, func(b []byte) error { d := view.Decoder{B: b}; v.first = d.Int(); return d.Err })
}

// load passes the value of a key to decode. It does nothing if the key does not exist.
func (v *sessionView) load(key byte, decode func([]byte) error) error {
	return loadKey(v.db, key, decode)
}

func loadKey(db pebble.Reader, key byte, decode func([]byte) error) error {
	value, done, err := db.Get([]byte{key})
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	defer done.Close() //nolint:errcheck // cannot fail
	return decode(value)
}

func (v *sessionView) publish() {
	v.retained.Store(v.state.retained)
	v.retainedBytes.Store(v.state.retainedBytes)
	v.hasQueued.Store(v.state.hasQueued)
	v.written.Store(v.state.next)
}

// applyBatch applies b to the view. It writes nothing to Pebble if the batch has only plain
// messages and does not complete a block of the position index. With forceWrite, it always writes
// at least the viewState.
func (v *sessionView) applyBatch(b *batch, forceWrite bool) error {
	t := v.txn()
	defer t.Close()
	if forceWrite {
		t.writeOnly()
	}
	var h header
	pos := b.at
	for i := range b.items {
		rec := b.items[i].rec
		h.decode(rec)
		if err := t.record(&h, rec[recordHeader:], pos); err != nil {
			return err
		}
		pos += int64(len(rec))
	}
	return t.commit(b.next(), b.durable)
}

// flush makes all updates of the view durable, if there are any new ones.
func (v *sessionView) flush() error {
	v.flushMu.Lock()
	defer v.flushMu.Unlock()
	if v.written.Load() <= v.flushed && v.unflushedBytes() == 0 {
		return nil
	}
	return v.flushAll()
}

// commitLogStart durably records that the log starts at k.first, together with k and all earlier
// updates of the view. It must precede the removal of a segment, or recovery could not distinguish
// a missing segment from one that retention deleted.
func (v *sessionView) commitLogStart(k *keptState) error {
	v.flushMu.Lock()
	defer v.flushMu.Unlock()
	b := v.db.NewBatch()
	defer b.Close() //nolint:errcheck // only frees memory
	err := b.Set([]byte{keyFirst}, binary.AppendVarint(nil, k.first), nil)
	if err == nil {
		err = b.Set([]byte{keyKeptState}, k.encode(), nil)
	}
	if err == nil {
		err = b.Commit(pebble.NoSync)
	}
	if err != nil {
		return fmt.Errorf("write to the view: %w", err)
	}
	return v.flushAll()
}

// markLogDurable records that the whole log has been synced, so that the next Open can detect
// records that are missing from its end. Only the updating goroutine may call it, and only when no
// batch is in flight.
func (v *sessionView) markLogDurable() error {
	t := v.txn()
	defer t.Close()
	t.writeOnly()
	return t.commit(v.state.next, v.state.next)
}

// flushAll flushes the view unconditionally. The caller must hold flushMu.
func (v *sessionView) flushAll() error {
	applied, next := v.appliedBytes.Load(), v.written.Load()
	done, err := v.db.AsyncFlush()
	if err != nil {
		return fmt.Errorf("flush the view: %w", err)
	}
	<-done
	if err := v.s.failure.get(); err != nil {
		// The flush did not reach the disk, even though Pebble reported success (see kv/halt.go).
		return err
	}
	v.flushed = next
	defer v.s.ledger.Flushed(applied - v.flushedBytes.Swap(applied))
	return v.measure()
}

// measure updates the free disk space, and the size of the part of the view that Pebble compacts.
func (v *sessionView) measure() error {
	if !v.s.ledger.Measure().IsMeasured() {
		return nil
	}
	size, err := v.db.EstimateDiskUsage([]byte{0}, []byte{keyKept - 1, 0xFF})
	if err != nil {
		return fmt.Errorf("measure the view: %w", err)
	}
	v.s.ledger.SetViewSize(int64(size))
	return nil
}
