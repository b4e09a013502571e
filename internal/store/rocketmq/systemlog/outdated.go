package systemlog

import (
	"errors"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
)

// ErrOutdated is the result of a record that has passed its ValidUntil. An earlier attempt may have
// stored it.
var ErrOutdated = errors.New("the record is too old to be sent safely; this process may have been paused")

// dropOutdated reports whether the in-flight batch has outdated records. If so, it fails them, and
// continues with the others in order. This is not a failure of the broker.
func (w *Writer) dropOutdated(batch []Record, wait time.Duration) bool {
	now := w.log.opts.Producer.SystemTime()
	isOutdated := func(r Record) bool { return !r.ValidUntil.IsZero() && pulse.Elapsed(r.ValidUntil, now) > 0 }
	if !slices.ContainsFunc(batch, isOutdated) {
		return false
	}

	var next []Record
	for _, r := range batch {
		if isOutdated(r) {
			r.finish(ErrOutdated)
		} else {
			next = append(next, r)
		}
	}

	if next == nil {
		w.mu.Lock()
		next = w.endBatchLocked()
		w.mu.Unlock()
	}
	if next != nil {
		w.send(next, wait)
	}
	return true
}
