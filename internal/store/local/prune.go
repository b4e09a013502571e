package local

import (
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
)

// This file writes the kept messages (kept.go), and deletes those that are no longer pending.

// pruneKept deletes kept messages that are no longer pending, and reports whether it found any.
func (r *reclaimer) pruneKept(e space.Effort) (freed bool, err error) {
	if r.kept.Load().count == 0 {
		return false, nil
	}
	began := time.Now()
	defer func() {
		r.nextPrune, r.nextRoutinePrune = after(began, 10), after(began, 100).Add(time.Minute)
	}()
	found, err := r.surveySegments(nil, true)
	if err != nil {
		return false, err
	}
	return r.rewriteKept(found, e)
}

// rewriteKept replaces the tables in which a survey has found enough messages that are not pending,
// and reports whether there were any. It also merges small tables.
func (r *reclaimer) rewriteKept(found *survey, e space.Effort) (freed bool, err error) {
	if len(found.kept) == 0 {
		return false, nil
	}
	before := *r.kept.Load()
	k := keptState{first: before.first, floor: max(before.floor, min(found.lowest, before.first))}
	for _, l := range found.kept {
		if l.records == 0 { // the survey has not read it if there are no readers
			if err := l.each(nil, func(int, *header, []byte) error { return nil }); err != nil {
				return false, err
			}
		}
		k.count, k.bytes = k.count+l.records, k.bytes+l.size
	}
	for rest := found.kept; len(rest) > 0 && err == nil; {
		n, worthwhile := r.nextRewrite(rest, e)
		if worthwhile {
			err = r.rewriteTables(found, rest[:n], &k)
		}
		rest = rest[n:]
	}
	if k.count != before.count {
		if err := r.putKept(&k); err != nil {
			return false, err
		}
	}
	return k.bytes < before.bytes, err
}

// nextRewrite returns how many of the first tables belong together, and whether to rewrite them.
func (r *reclaimer) nextRewrite(tables []*recordList, e space.Effort) (n int, worthwhile bool) {
	const minMerged = 8
	var size int64
	for limit := r.ledger.Sizes().KeptTable(); n < len(tables) && size < limit; n++ {
		l := tables[n]
		wasteful := e.IsWorthwhile(l.extent())
		// Tables without pending messages are removed by themselves, because that needs no room.
		if (!wasteful && l.size > limit/4) || (size == 0 && worthwhile && l.bytes > 0) {
			break
		}
		size, worthwhile = size+l.bytes, worthwhile || wasteful
	}
	return max(n, 1), worthwhile || n >= minMerged
}

// rewriteTables removes the unmarked messages from some tables, and subtracts them from k.
func (r *reclaimer) rewriteTables(found *survey, tables []*recordList, k *keptState) error {
	report, err := found.countUnread(tables...)
	if err != nil {
		return err
	}
	after := *k
	for _, l := range tables {
		after.count, after.bytes = after.count-(l.records-l.count), after.bytes-(l.size-l.bytes)
	}
	if err := r.keepMarked(tables...); err != nil {
		return err
	}
	*k = after
	report()
	return nil
}

// putKept makes k the state of the kept messages.
func (r *reclaimer) putKept(k *keptState) error {
	r.kept.Store(k)
	if err := r.view.db.Set([]byte{keyKeptState}, k.encode(), pebble.NoSync); err != nil {
		return fmt.Errorf("write to the view: %w", err)
	}
	defer r.noteFreed()
	r.view.flushMu.Lock()
	defer r.view.flushMu.Unlock()
	return r.view.flushAll()
}

// keepMarked makes the marked records of consecutive lists the only kept messages in their range of
// offsets. It may return kv.ErrNoRoom, after doing that for a part of the range.
func (r *reclaimer) keepMarked(lists ...*recordList) error {
	var size int64
	for _, l := range lists {
		size += l.bytes
	}
	r.ledger.Measure()
	defer r.ledger.Measure()
	return r.ledger.Write(space.Copy, size, func() error { return r.copyMarked(lists) })
}

func (r *reclaimer) copyMarked(lists []*recordList) error {
	table, from := r.kept.newTable(), lists[0].offsets.From
	defer table.Discard()
	var value []byte
	for _, l := range lists {
		if l.count == 0 {
			continue
		}
		err := l.each(l.markedRanges(), func(i int, h *header, body []byte) error {
			if !l.marked(i) {
				return nil
			}
			if table.Size >= r.ledger.Sizes().KeptTable() {
				if err := table.Replace(keptKey(from), keptKey(h.offset)); err != nil {
					return err
				}
				from = h.offset
			}
			if h.isStub(body) { // it is kept already
				var err error
				body, err = r.view.loadBody(keyKept, h)
				if errors.Is(err, errStored) {
					return r.kept.skipDamaged(h.offset)
				} else if err != nil {
					return err
				}
			}

			stub := stubOf(h, body)
			value = append(append(value[:0], zeroBlock[:recordHeader]...), stub...)
			h.put(value, r.kept.salt)
			if err := table.Set(keptKey(h.offset), value); err != nil || !h.isStub(stub) {
				return err
			}
			return writeFragments(fragmentsOf(keyKept, h.offset), body, table.Set)
		})
		if err != nil {
			return err
		}
	}
	return table.Replace(keptKey(from), keptKey(lists[len(lists)-1].offsets.To))
}
