package local

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"io/fs"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// A salvaged view is built in newViewDir. Kept messages can take up most of the disk, so they are
// left out at first. Renaming the damaged view to oldViewDir commits the salvage. The kept messages
// are then moved over one table at a time, and the new view takes its place.

// salvage replaces the view with its remains, if it is damaged.
func (v *viewRepair) salvage(r *repairState, list segments) error {
	if v.remains == nil {
		return nil
	}
	fsys := v.dir.fs
	if err := v.withNewView(func(db *pebble.DB, _ *kv.OpenOptions) error { return v.copyTo(db, r, list[0]) }); err != nil {
		return errors.Join(err, fsys.RemoveAll(v.dir.path(newViewDir)))
	}
	if err := errors.Join(v.damage.saveReport(), kv.MakeDir(fsys, v.dir.path(ViewDir))); err != nil {
		return err
	}
	if err := v.dir.renameEntry(ViewDir, oldViewDir); err != nil {
		return err
	}
	for _, t := range v.remains.Tables {
		if t.Bulk == 0 { // this only frees space sooner
			_ = fsys.Remove(fsys.PathJoin(v.dir.path(oldViewDir), fsys.PathBase(t.Path)))
		}
	}
	return v.installSalvaged()
}

// withNewView opens the database in newViewDir, and flushes it after f has succeeded.
func (v *viewRepair) withNewView(f func(*pebble.DB, *kv.OpenOptions) error) error {
	keeper := kv.Keeper{OnFailure: func(error) {}}
	o := &kv.OpenOptions{
		Bulk: keyKept, Dir: v.dir.path(newViewDir), FS: v.dir.fs, Locked: true, Files: ViewFiles,
		Compactions: &kv.Compactions{Write: v.writeCompaction},
		CacheBytes:  v.opts.ViewBytes, MemTableBytes: uint64(v.opts.ViewBytes / 3),
		Failed: keeper.Failed, Fail: keeper.Fail, Warn: func(string) {},
	}
	db, err := kv.Open(o)
	if err != nil {
		return err
	}
	err = f(db, o)
	if err == nil {
		err = db.Flush()
	}
	err = errors.Join(err, db.Close())
	return cmp.Or(keeper.Failed(), err)
}

// copyTo writes everything but the kept messages to db. oldest is the first segment of the log.
func (v *viewRepair) copyTo(db *pebble.DB, r *repairState, oldest *segment) error {
	base, t := oldest.base, view.Begin(db)
	defer t.Close()
	sessions := view.Salvage{Txn: t, MayLack: v.mayLack, Affected: r.Sessions.add}
	first := max(base, v.first)
	state := viewState{next: v.replayFrom, durable: v.state.durable, run: v.state.run}
	if !v.isExact && (state.run >= base || v.mayLackState()) {
		// The run that wrote the first records is unknown. Its checkpoints must not advance the
		// sessions of another run.
		state.run = max(base-1, 0)
	}
	p := newProgress(v.opts, "copy the view", v.bytes)
	stubs := map[int64][]byte{} // by offset; they precede all fragments
	err := v.remains.Each(func(key, value []byte) (err error) {
		switch key[0] {
		case keyRetainedCount, keyRetainedAt:
		case keyRetained:
			switch h, _, damage := parseStored(value, oldest.salt); {
			case damage != nil || !h.storedBodyOK(value[recordHeader:], oldest.salt):
				v.damage.records.Add(1) // a repair drops what does not verify
			case h.isStub(value[recordHeader:]):
				stubs[h.offset] = bytes.Clone(value)
			default:
				err = salvageRetained(t, &state, oldest.salt, value)
			}
		case keyFragment:
			if offset, _ := view.SplitNumber(key); stubs[offset] != nil {
				err = t.Set(key, value)
			}
		default:
			err = sessions.Add(key, value)
		}
		if err == nil && t.Batch().Len() > replayBytes {
			err = t.Apply()
		}
		return cmp.Or(err, p.add(int64(len(key)+len(value))))
	})
	if err != nil {
		return err
	}
	for _, stub := range stubs {
		if err := v.salvageStub(db, t, &state, oldest.salt, stub); err != nil {
			return err
		}
	}
	state.sessions = t.Sessions()
	return errors.Join(t.Set([]byte{keyState}, state.appendTo(nil)), t.Set([]byte{keyFirst}, binary.AppendVarint(nil, first)),
		t.Set([]byte{keyKeptState}, keptState{first: first, floor: v.kept.floor}.encode()), sessions.Finish())
}

// salvageStub is salvageRetained for a message whose remaining fragments have been copied.
func (v *viewRepair) salvageStub(db *pebble.DB, t *view.Txn, state *viewState, salt uint32, stub []byte) error {
	if err := t.Apply(); err != nil {
		return err
	}
	h, _ := parseHeader(stub, salt)
	if _, err := readFragments(db, fragmentsOf(keyFragment, h.offset), &h, salt); !errors.Is(err, errStored) {
		return cmp.Or(err, salvageRetained(t, state, salt, stub))
	}
	v.damage.records.Add(1)
	return deleteRetainedFragments(t.Batch(), &h)
}

// salvageRetained writes a retained message, and the keys and counts that derive from it.
func salvageRetained(t *view.Txn, state *viewState, salt uint32, value []byte) error {
	h, p, err := parseStored(value, salt)
	if err != nil {
		return err
	}
	state.retained, state.retainedBytes = state.retained+1, state.retainedBytes+h.size()
	return errors.Join(t.Set(retainedKey(p.rec.Topic), value), t.Count(retainedCountKey(topic.First(p.rec.Topic)), 1),
		t.Set(view.NumberKey(keyRetainedAt, h.offset, ""), unsafeBytes(p.rec.Topic)))
}

// installSalvaged completes a salvage that has been committed, and discards any other.
func (v *viewRepair) installSalvaged() error {
	fsys := v.dir.fs
	if _, err := fsys.Stat(v.dir.path(oldViewDir)); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return fsys.RemoveAll(v.dir.path(newViewDir))
		}
		return err
	}
	_, err := fsys.Stat(v.dir.path(ViewDir))
	if errors.Is(err, fs.ErrNotExist) {
		err = v.withNewView(v.moveKept)
		if err == nil {
			err = v.dir.renameEntry(newViewDir, ViewDir)
		}
	}
	if err != nil {
		return err
	}
	return errors.Join(fsys.RemoveAll(v.dir.path(oldViewDir)), fsys.RemoveAll(v.dir.path(newViewDir)), kv.SyncDir(fsys, v.dir.root))
}

// moveKept moves the kept messages from oldViewDir to db, and counts them.
func (v *viewRepair) moveKept(db *pebble.DB, o *kv.OpenOptions) error {
	fsys, dir := v.dir.fs, v.dir.path(oldViewDir)
	names, err := kv.ListTables(fsys, dir)
	if err != nil {
		return err
	}
	p := newProgress(v.opts, "move the kept messages", v.dir.tableBytes(dir))
	for _, name := range names {
		path := fsys.PathJoin(dir, name)
		if err := kv.NewTable(db, o, new(sync.Mutex)).CopyBulk(path); err != nil {
			return err
		}
		if err := errors.Join(p.add(v.dir.fileSize(path)), fsys.Remove(path)); err != nil {
			return err
		}
	}
	var k keptState
	if err := loadKey(db, keyKeptState, k.decode); err != nil {
		return err
	}
	k.count, k.bytes = 0, 0
	err = kv.Range(db, keptKey(0), keptKey(k.first), func(key, value []byte) error {
		if _, fragment := view.SplitNumber(key); len(fragment) == 0 {
			k.count, k.bytes = k.count+1, k.bytes+storedSize(value)
		}
		return nil
	})
	return errors.Join(err, db.Set([]byte{keyKeptState}, k.encode(), pebble.NoSync))
}
