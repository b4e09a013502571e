package local

import (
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
func (v *viewRepair) salvage(list segments) error {
	if v.remains == nil {
		return nil
	}
	s, fsys := v.s, v.s.opts.FS
	if err := s.withNewView(func(db *pebble.DB, _ *kv.OpenOptions) error { return v.copyTo(db, list[0].base) }); err != nil {
		return errors.Join(err, fsys.RemoveAll(s.path(newViewDir)))
	}
	if err := errors.Join(s.saveReport(), kv.MakeDir(fsys, s.path(ViewDir))); err != nil {
		return err
	}
	if err := s.renameEntry(ViewDir, oldViewDir); err != nil {
		return err
	}
	for _, t := range v.remains.Tables {
		if t.Bulk == 0 { // this only frees space sooner
			_ = fsys.Remove(fsys.PathJoin(s.path(oldViewDir), fsys.PathBase(t.Path)))
		}
	}
	return s.installSalvagedView()
}

func (s *Store) renameEntry(from, to string) error {
	if err := s.opts.FS.Rename(s.path(from), s.path(to)); err != nil {
		return err
	}
	return kv.SyncDir(s.opts.FS, s.opts.Dir)
}

// withNewView opens the database in newViewDir, and flushes it after f has succeeded.
func (s *Store) withNewView(f func(*pebble.DB, *kv.OpenOptions) error) error {
	keeper := kv.Keeper{OnFailure: func(error) {}}
	o := &kv.OpenOptions{
		Bulk: keyKept, Dir: s.path(newViewDir), FS: s.opts.FS, Locked: true, Files: ViewFiles,
		Compactions: &kv.Compactions{Write: s.compactions.Write},
		CacheBytes:  s.opts.ViewBytes, MemTableBytes: uint64(s.opts.ViewBytes / 3),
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

// copyTo writes everything but the kept messages to db. base is the start of the log.
func (v *viewRepair) copyTo(db *pebble.DB, base int64) error {
	s, t := v.s, view.Begin(db)
	defer t.Close()
	sessions := view.Salvage{Txn: t, MayLack: v.mayLack, Affected: s.damage.report.Repair.Sessions.add}
	first := max(base, v.first)
	state := viewState{next: v.replayFrom, durable: v.state.durable, run: v.state.run}
	if !v.isExact && (state.run >= base || v.mayLackState()) {
		// The run that wrote the first records is unknown. Its checkpoints must not advance the
		// sessions of another run.
		state.run = max(base-1, 0)
	}
	p := s.newProgress("copy the view", v.bytes)
	err := v.remains.Each(func(key, value []byte) (err error) {
		switch key[0] {
		case keyRetainedCount, keyRetainedAt:
		case keyRetained:
			err = s.salvageRetained(t, &state, key, value)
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
	state.sessions = t.Sessions()
	return errors.Join(t.Set([]byte{keyState}, state.appendTo(nil)), t.Set([]byte{keyFirst}, binary.AppendVarint(nil, first)),
		t.Set([]byte{keyKeptState}, keptState{first: first, floor: v.kept.floor}.encode()), sessions.Finish())
}

// salvageRetained writes a retained message, and the keys and counts that derive from it.
func (s *Store) salvageRetained(t *view.Txn, state *viewState, key, value []byte) error {
	h, p, err := s.parseStored(value)
	if err != nil || !h.bodyOK(value[recordHeader:], s.salt) {
		s.damage.records.Add(1)
		return nil //nolint:nilerr // a repair drops what does not verify
	}
	state.retained, state.retainedBytes = state.retained+1, state.retainedBytes+h.size()
	return errors.Join(t.Set(key, value), t.Set(view.NumberKey(keyRetainedAt, h.offset, ""), unsafeBytes(p.rec.Topic)),
		t.Count(retainedCountKey(topic.First(p.rec.Topic)), 1))
}

// installSalvagedView completes a salvage that has been committed, and discards any other.
func (s *Store) installSalvagedView() error {
	fsys := s.opts.FS
	if _, err := fsys.Stat(s.path(oldViewDir)); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return fsys.RemoveAll(s.path(newViewDir))
		}
		return err
	}
	_, err := fsys.Stat(s.path(ViewDir))
	if errors.Is(err, fs.ErrNotExist) {
		err = s.withNewView(s.moveKept)
		if err == nil {
			err = s.renameEntry(newViewDir, ViewDir)
		}
	}
	if err != nil {
		return err
	}
	return errors.Join(fsys.RemoveAll(s.path(oldViewDir)), fsys.RemoveAll(s.path(newViewDir)), kv.SyncDir(fsys, s.opts.Dir))
}

// moveKept moves the kept messages from oldViewDir to db, and counts them.
func (s *Store) moveKept(db *pebble.DB, o *kv.OpenOptions) error {
	fsys, dir := s.opts.FS, s.path(oldViewDir)
	names, err := kv.ListTables(fsys, dir)
	if err != nil {
		return err
	}
	p := s.newProgress("move the kept messages", s.tableBytes(dir))
	for _, name := range names {
		path := fsys.PathJoin(dir, name)
		if err := kv.NewTable(db, o, new(sync.Mutex)).CopyBulk(path); err != nil {
			return err
		}
		if err := errors.Join(p.add(s.fileSize(path)), fsys.Remove(path)); err != nil {
			return err
		}
	}
	var k keptState
	if err := loadKey(db, keyKeptState, k.decode); err != nil {
		return err
	}
	k.count, k.bytes = 0, 0
	err = kv.Range(db, keptKey(0), keptKey(k.first), func(_, value []byte) error {
		k.count, k.bytes = k.count+1, k.bytes+int64(len(value))
		return nil
	})
	return errors.Join(err, db.Set([]byte{keyKeptState}, k.encode(), pebble.NoSync))
}
