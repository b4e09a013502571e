package kv

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"regexp"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Remains is what can be read from the tables of a damaged database. If a key's newest version is
// lost, an older one takes its place. Range deletions are ignored.
type Remains struct {
	Tables []*TableRemains // oldest first
	// Listed is set if the manifest is readable and up to date. Otherwise a whole table may be
	// missing without a trace.
	Listed bool

	fs   vfs.FS
	bulk byte
}

// TableRemains describes one table of Remains.
type TableRemains struct {
	Path   string
	Gaps   []Gap
	Bulk   int64  // the number of intact bulk keys, without those that continue a value
	Sample []byte // the start of the value of one of them

	first  []byte
	blocks []block.Handle // the intact blocks that have other keys than bulk keys
}

// Gap is an unreadable part of a table.
type Gap struct {
	First, Last []byte // no key outside these bounds is lost
	From, To    int64  // file positions
}

// ReadRemains verifies the tables in dir without changing them. It calls progress with the size of
// each one. bulk is OpenOptions.Bulk.
func ReadRemains(fsys vfs.FS, dir string, bulk byte, progress func(int64) error) (*Remains, error) {
	names, err := ListTables(fsys, dir)
	if err != nil {
		return nil, err
	}
	listed, err := readManifest(fsys, dir)
	if err != nil && !IsDamage(err) && !IsUnreadable(err) {
		return nil, err
	}
	r := &Remains{fs: fsys, bulk: bulk, Listed: len(listed) > 0}
	newest, complete := "", true
	for name := range listed {
		_, exists := slices.BinarySearchFunc(names, name, compareTableNames)
		newest, complete = slices.MaxFunc([]string{newest, name}, compareTableNames), complete && exists
	}
	names = slices.AppendSeq(names, maps.Keys(listed))
	slices.SortFunc(names, compareTableNames)
	for _, name := range slices.Compact(names) {
		bounds, ok := listed[name]
		if !ok && complete && compareTableNames(name, newest) < 0 {
			continue // a compaction has replaced it
		}
		if !ok {
			bounds, r.Listed = Gap{Last: []byte{0xFF}}, false
		}
		t := &TableRemains{Path: fsys.PathJoin(dir, name)}
		size, err := r.survey(t, bounds)
		err = cmp.Or(err, progress(size))
		if err != nil {
			return nil, err
		}
		r.Tables = append(r.Tables, t)
	}
	return r, nil
}

func compareTableNames(a, b string) int { return cmp.Or(len(a)-len(b), cmp.Compare(a, b)) }

// ListTables returns the names of the tables in dir, oldest first.
func ListTables(fsys vfs.FS, dir string) ([]string, error) {
	names, err := fsys.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !isTable(name) })
	slices.SortFunc(names, compareTableNames)
	return names, err
}

// readManifest returns the bounds of the keys of each file that the manifest lists.
func readManifest(fsys vfs.FS, dir string) (map[string]Gap, error) {
	keeper := &Keeper{OnFailure: func(error) {}}
	db, err := pebble.Open(dir, readOnlyOptions(fsys, keeper))
	if err != nil {
		// Pebble describes only tables that exist, and only this error names the missing ones.
		pretended := withTables{FS: fsys}
		for _, match := range inconsistentTable.FindAllStringSubmatch(err.Error(), -1) {
			pretended.names = append(pretended.names, match[1]+".sst")
		}
		opts := readOnlyOptions(pretended, keeper)
		opts.DisableConsistencyCheck = true
		db, err = pebble.Open(dir, opts)
	}
	if err != nil {
		return nil, err
	}
	levels, err := db.SSTables()
	listed := map[string]Gap{}
	for _, table := range slices.Concat(levels...) {
		name, keys := table.BackingSSTNum.String()+".sst", [][]byte{table.Smallest.UserKey, table.Largest.UserKey}
		if other, ok := listed[name]; ok { // Table.Replace has split it
			keys = append(keys, other.First, other.Last)
		}
		listed[name] = Gap{First: slices.MinFunc(keys, bytes.Compare), Last: slices.MaxFunc(keys, bytes.Compare)}
	}
	return listed, errors.Join(err, db.Close())
}

var inconsistentTable = regexp.MustCompile(`L\d: (\d+)`)

// withTables lists additional files.
type withTables struct {
	vfs.FS
	names []string
}

// List implements vfs.FS.
func (f withTables) List(dir string) ([]string, error) {
	names, err := f.FS.List(dir)
	return append(names, f.names...), err
}

// survey fills in t, and returns the size of the blocks that it has read.
func (r *Remains) survey(t *TableRemains, bounds Gap) (size int64, err error) {
	// The keys of a damaged block are unknown, but a table is sorted. A gap therefore reaches from
	// the last intact key before it to the first one after it, or else to the bounds of the table.
	var gap *Gap // the gap that the previous block belongs to, or nil
	last := bounds.First
	err = eachBlock(r.fs, t.Path, func(h block.Handle, entries []entry) error {
		size = int64(h.Offset + h.Length + block.TrailerLen)
		if entries == nil {
			if gap == nil {
				t.Gaps = append(t.Gaps, Gap{First: last, Last: bounds.Last, From: int64(h.Offset)})
				gap = &t.Gaps[len(t.Gaps)-1]
			}
			gap.To = size
			return nil
		}

		if gap != nil {
			gap.Last = entries[0].key
		}
		gap, last = nil, entries[len(entries)-1].key
		t.addIntactBlock(h, entries, r.bulk)
		return nil
	})

	// If an intact block has ended with the table's last key, the damage after it is in the index
	// and costs no key. A gap at position 0 follows no such block, and last is merely bounds.First.
	onlyIndexIsLost := gap != nil && gap.From > 0 && bytes.Equal(last, bounds.Last)
	if onlyIndexIsLost {
		t.Gaps = t.Gaps[:len(t.Gaps)-1]
	}
	return size, err
}

// addIntactBlock counts the bulk keys of a block, and lists the block for Remains.Each if it has
// other keys. Bulk keys can fill most of the disk, and Each would read them only to skip them.
func (t *TableRemains) addIntactBlock(h block.Handle, entries []entry, bulk byte) {
	const sampleSize = 64
	first, last := entries[0].key, entries[len(entries)-1].key
	if !hasPrefix(first, bulk) || !hasPrefix(last, bulk) {
		t.blocks = append(t.blocks, h)
		if t.first == nil {
			t.first = first
		}
	}

	for _, e := range entries {
		if hasPrefix(e.key, bulk) && e.isSet() && len(e.key) <= bulkKeySize {
			t.Bulk++
			t.Sample = append(t.Sample[:0], e.value[:min(len(e.value), sampleSize)]...)
		}
	}
}

// bulkKeySize is the size of a prefix and a number. A longer bulk key holds a part of the value
// that begins under such a key.
const bulkKeySize = 9

func hasPrefix(key []byte, first byte) bool { return len(key) > 0 && key[0] == first }

// eachBlock calls f for the data blocks of a table. A damaged block has no entries.
func eachBlock(fsys vfs.FS, path string, f func(block.Handle, []entry) error) (err error) {
	handles, err := indexedBlocks(fsys, path)
	if err != nil && !IsDamage(err) && !IsUnreadable(err) {
		return err
	}
	file := OpenWindow(fsys, path)
	defer func() { err = errors.Join(err, file.Close()) }()
	if err != nil {
		handles = searchBlocks(file)
	}
	for _, h := range handles {
		entries, intact := decodeBlock(file.At(int64(h.Offset), int64(h.Length)+block.TrailerLen))
		switch {
		case intact && entries == nil:
			return nil
		case !intact:
			entries, h.Length = nil, cmp.Or(h.Length, uint64(file.Size)-h.Offset)
		}
		if err := f(h, entries); err != nil {
			return err
		}
	}
	return nil
}

// CopyBulk durably adds the intact bulk keys of the table at path to t's database. The value of a
// bulk key must never change, because the order of such tables is recorded only in the manifest. It
// may return ErrNoRoom.
func (t *Table) CopyBulk(path string) error {
	defer t.Discard()
	var last []byte
	err := eachBlock(t.o.FS, path, func(_ block.Handle, entries []entry) error {
		for _, e := range entries {
			if hasPrefix(e.key, t.o.Bulk) && e.isSet() && !bytes.Equal(e.key, last) {
				if err := t.Set(e.key, e.value); err != nil {
					return err
				}
			}
			last = e.key
		}
		return nil
	})
	w := t.w
	if err != nil || w == nil {
		return err
	}
	t.w, err = nil, w.Close()
	if err == nil {
		err = t.db.Ingest(context.Background(), []string{t.o.newTablePath()})
	}
	return errors.Join(tableError(err), t.o.Failed())
}
