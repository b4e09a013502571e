package kv

import (
	"bytes"
	"cmp"
	"container/heap"
	"errors"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2/sstable/block"
)

// Each calls f with the newest remaining value of each key that is not a bulk key, in order. It
// holds one block of each table that overlaps the current key.
func (r *Remains) Each(f func(key, value []byte) error) error {
	open := r.newCursors()
	var last []byte
	for len(open) > 0 {
		c := open[0]
		e := &c.entries[0]

		// The newest version of a key comes first. It hides the older ones even if it is a
		// deletion, because the deleted key would otherwise come back.
		isNewest := e.trailer != notLoaded && !bytes.Equal(e.key, last)
		if isNewest {
			last = e.key
		}
		if isNewest && e.isSet() && !hasPrefix(e.key, r.bulk) {
			if err := f(e.key, e.value); err != nil {
				return err
			}
		}

		if err := r.advance(c); err != nil {
			return err
		}
		if len(c.entries) == 0 {
			heap.Pop(&open)
		} else {
			heap.Fix(&open, 0)
		}
	}
	return nil
}

// newCursors returns a heap of cursors that have not read any block yet.
func (r *Remains) newCursors() (open tableCursors) {
	for i, t := range r.Tables {
		if len(t.blocks) > 0 {
			heap.Push(&open, &tableCursor{table: i, blocks: t.blocks, entries: []entry{{key: t.first, trailer: notLoaded}}})
		}
	}
	return open
}

// notLoaded is the trailer of an entry that stands for a table until its first key is reached.
// It sorts before every real version of that key, so the table is loaded before one is chosen.
const notLoaded = math.MaxUint64

type tableCursor struct {
	table   int
	blocks  []block.Handle
	entries []entry
}

func (r *Remains) advance(c *tableCursor) error {
	c.entries = c.entries[1:]
	if len(c.entries) > 0 || len(c.blocks) == 0 {
		return nil
	}
	path, h := r.Tables[c.table].Path, c.blocks[0]
	file := OpenWindow(r.fs, path)
	file.Size = min(file.Size, int64(h.Offset+h.Length+block.TrailerLen))
	entries, intact := decodeBlock(file.At(int64(h.Offset), file.Size))
	c.entries, c.blocks = entries, c.blocks[1:]
	if !intact {
		return errors.Join(fmt.Errorf("%s has new damage at byte %d; repeat the repair", path, h.Offset), file.Close())
	}
	return file.Close()
}

// tableCursors implements heap.Interface. Among equal keys, the newest version comes first.
type tableCursors []*tableCursor

func (h *tableCursors) Len() int      { return len(*h) }
func (h *tableCursors) Swap(i, j int) { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *tableCursors) Push(c any)    { *h = append(*h, c.(*tableCursor)) }

func (h *tableCursors) Less(i, j int) bool {
	a, b := (*h)[i], (*h)[j]
	x, y := &a.entries[0], &b.entries[0]
	return cmp.Or(bytes.Compare(x.key, y.key), cmp.Compare(y.trailer.SeqNum(), x.trailer.SeqNum()), b.table-a.table) < 0
}

func (h *tableCursors) Pop() any {
	n := len(*h) - 1
	(*h)[n], *h = nil, (*h)[:n]
	return nil
}
