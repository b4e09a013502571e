package index

import (
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// mergeWidth is the number of runs of one level that are merged into a run of the next level. A
	// wider merge rewrites each posting less often, but leaves more runs for a lookup to visit.
	mergeWidth = 8

	// maxRuns limits the number of open files. At the limit, flushes wait for merges, or the oldest
	// run is dropped.
	maxRuns = 64

	// maxRunBytes limits the size of a merge, and thus the temporary disk space that it needs.
	maxRunBytes = 4 << 30
)

// flushLocked starts writing the active memtable to a run. No other flush may be running.
func (x *Index) flushLocked() {
	m, id := x.active, runID{x.nextNumber, x.nextNumber}
	x.nextNumber++
	x.flushing = true
	x.active, x.spare = x.spare, nil
	if x.active == nil {
		x.active = newMemtable()
	}
	x.tasks.Go(func() { x.flush(m, id) })
}

func (x *Index) flush(m *memtable, id runID) {
	in := &input{scanner: &memtableScanner{m: m, order: m.sortedSlots()}, spans: m.spans, lists: uint64(m.used)}
	const bytesPerList, bytesPerPosting, bytesPerTopic = 24, 4, termBytes
	r, err := x.writeRun(id, 0, []*input{in}, int64(m.used*bytesPerList+len(m.arena)*bytesPerPosting+len(m.topics)*bytesPerTopic))
	x.reportWriteError(err)

	x.mu.Lock()
	defer x.unlock()
	for len(x.runs) >= maxRuns && x.merges > 0 {
		x.changed.Wait()
	}
	x.covered.remove(m.spans)
	m.reset()
	x.spare, x.flushing = m, false
	if err == nil {
		x.insertLocked(r)
	}
	x.compactLocked()
}

// writeRun merges inputs into a new file. size is an approximate upper bound on the size of that
// file.
func (x *Index) writeRun(id runID, level uint64, inputs []*input, size int64) (r *run, err error) {
	if x.opts.Write == nil {
		return x.createRun(id, level, inputs)
	}
	err = x.opts.Write(size, func() error { r, err = x.createRun(id, level, inputs); return err })
	return r, err
}

func (x *Index) createRun(id runID, level uint64, inputs []*input) (_ *run, err error) {
	r := &run{id: id, footer: footer{hasher: x.hasher, nonce: rand.Uint64(), level: level, hasAddresses: x.opts.HasAddresses}}
	r.spans = joinSpans(r, inputs)
	r.file, err = x.opts.FS.OpenReadWrite(x.path(id), "rocketmqtt-index")
	if err != nil {
		return nil, err
	}
	var lists uint64
	for _, in := range inputs {
		lists += in.lists
	}
	w := newRunWriter(r.file, &r.footer, lists)
	err = mergeLists(w, inputs, func() bool { return level > 0 && x.closed.Load() })
	if err == nil {
		r.size, err = w.finish()
	}
	// A flushed memtable is not synced, because checksums detect any damage from a crash and the
	// run is cheap to rebuild. The output of a merge is synced, because it replaces much more data.
	if err == nil && level > 0 {
		err = r.file.SyncData()
	}
	if err != nil {
		return nil, errors.Join(err, r.file.Close(), x.opts.FS.Remove(x.path(id)))
	}
	return r, nil
}

func (x *Index) reportWriteError(err error) {
	if err != nil && !errors.Is(err, store.ErrClosed) && !errors.Is(err, store.ErrFull) {
		x.opts.Logger.Warn("failed to write the topic index", "dir", x.opts.Dir, "err", err,
			"hint", "no message is lost, but returning sessions catch up more slowly")
	}
}

// compactLocked starts any merges that are possible and enforces the size limits.
func (x *Index) compactLocked() {
	defer x.changed.Broadcast()
	for i := 0; i+mergeWidth <= len(x.runs) && !x.closed.Load(); i++ {
		if runs := x.runs[i : i+mergeWidth]; x.mayMergeLocked(runs) {
			x.startMergeLocked(slices.Clone(runs))
		}
	}
	full := false
	for len(x.runs) > maxRuns || (x.opts.MaxBytes > 0 && x.bytes > x.opts.MaxBytes && len(x.runs) > 0) {
		full = true
		for _, s := range x.runs[0].spans {
			x.floors[s.queue] = max(x.floors[s.queue], s.To)
		}
		x.retireLocked(x.runs[0])
	}
	if full && x.stats.Evictions.Add(1)%100 == 1 {
		x.opts.Logger.Warn("the topic index is full; dropping its oldest part", "bytes", x.bytes, "key", "maxIndexBytes",
			"hint", "raise the limit, or sessions that were offline for a long time will catch up more slowly")
	}
}

// mayMergeLocked reports whether runs can be merged now. It allows one merge per level, so that a
// large merge does not delay the small ones.
func (x *Index) mayMergeLocked(runs []*run) bool {
	level, limit := runs[0].level, int64(maxRunBytes)
	if x.opts.MaxBytes > 0 {
		// Keep runs small enough that evicting one never drops most of the index.
		limit = min(limit, x.opts.MaxBytes/4)
	}
	return totalSize(runs) <= limit &&
		!slices.ContainsFunc(runs, func(r *run) bool { return r.level != level }) &&
		!slices.ContainsFunc(x.runs, func(r *run) bool { return r.merging && r.level == level })
}

func totalSize(runs []*run) (size int64) {
	for _, r := range runs {
		size += r.size
	}
	return size
}

func (x *Index) startMergeLocked(runs []*run) {
	for _, r := range runs {
		r.merging = true
		r.users++
	}
	x.merges++
	x.bytes += totalSize(runs) // the output counts against the limit from now on
	x.tasks.Go(func() { x.merge(runs) })
}

func (x *Index) merge(runs []*run) {
	var inputs []*input
	for _, r := range runs {
		inputs = append(inputs, &input{scanner: newRunScanner(r), spans: r.spans, lists: r.lists})
	}
	id := runID{runs[0].id.first, runs[len(runs)-1].id.last}
	merged, err := x.writeRun(id, runs[0].level+1, inputs, totalSize(runs))
	if !x.dropIfDamaged(err) {
		x.reportWriteError(err)
	}

	x.mu.Lock()
	defer x.unlock()
	x.merges--
	x.bytes -= totalSize(runs)
	intact := !slices.ContainsFunc(runs, func(r *run) bool { return r.retired })
	for _, r := range runs {
		if err == nil && intact {
			x.retireLocked(r)
		}
		r.merging = false
		x.releaseLocked(r)
	}
	switch {
	case err != nil: // the next flush tries again
		x.changed.Broadcast()
		return
	case intact:
		x.insertLocked(merged)
	default: // An input was dropped during the merge, and the output would bring its data back.
		x.toRemove, x.toClose = append(x.toRemove, merged), append(x.toClose, merged)
	}
	x.compactLocked()
}

// dropIfDamaged drops the run that err refers to if err is a readError, and reports whether it did.
func (x *Index) dropIfDamaged(err error) bool {
	bad, ok := errors.AsType[*readError](err)
	if !ok {
		return false
	}
	x.opts.Logger.Warn("failed to read the topic index; rebuilding the damaged part", "file", x.path(bad.run.id), "err", err)
	x.mu.Lock()
	defer x.unlock()
	x.retireLocked(bad.run)
	return true
}

// Expire records that q has no messages below offset, so that gaps there are not filled.
func (x *Index) Expire(q store.Queue, offset int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.floors[q] = max(x.floors[q], offset)
}

// Trim drops the runs that cover only expired messages. The argument maps some of the queues to the
// offset of their oldest message. If all of a run's messages in those queues have expired, Trim
// assumes that its messages in other queues have expired too. That is safe because dropping a run
// never affects results.
func (x *Index) Trim(oldest map[store.Queue]int64) {
	if x == nil {
		return
	}
	x.mu.Lock()
	defer x.unlock()
	for q, offset := range oldest {
		x.floors[q] = max(x.floors[q], offset)
	}
	for _, r := range slices.Clone(x.runs) {
		expired, current := false, false
		for _, s := range r.spans {
			if offset, known := oldest[s.queue]; known {
				expired, current = expired || s.To <= offset, current || s.To > offset
			}
		}
		if expired && !current {
			x.retireLocked(r)
		}
	}
}
