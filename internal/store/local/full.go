package local

import (
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
)

// fullError is the error for a write that does not fit. Its text omits the cause, which may name
// clients, because /readyz shows it to anyone.
type fullError struct {
	text    string
	problem *health.Error
}

func (e *fullError) Error() string { return e.text }

// Unwrap returns the problem for operators.
func (e *fullError) Unwrap() error { return e.problem }

// fullError returns the error for a write that the ledger has refused. Any goroutine may call it.
func (r *reclaimer) fullError() error {
	if err := r.refusal.Load(); err != nil {
		return err
	}
	u, where := r.ledger.Usage(), "on the disk of "+r.opts.Dir
	if quota := r.ledger.Quota(); quota > 0 {
		where = fmt.Sprintf("in %s, which seems to have a quota of %d bytes,", r.opts.Dir, quota)
	}
	text := fmt.Sprintf("the disk is full: %d bytes are free %s and %d are kept in reserve", max(u.Available(), 0), where, u.Reserve)
	holder := r.explainShortage()
	problem := health.StoreFull.New(text + holder.Clause()).WithHint(holder.Remedy)
	err := &fullError{text + "; free space or lower the retention", &health.Error{Err: holder.Attach(store.ErrFull), Problem: problem}}
	r.refusal.Store(err)
	return err
}

// forecastInterval is the least time between two surveys for a forecast.
const forecastInterval = 3 * time.Second

// forecast decides whether refusals are near. Little free space does not show that, because the log
// is meant to fill the disk with messages that are deleted once their space is needed.
func (r *reclaimer) forecast() error {
	need, began := r.ledger.Usage().BelowWarning(), time.Now()
	if need <= 0 || r.ledger.IsFull() {
		r.nearlyFull.Store(false)
		r.isStuck.Store(false)
		return nil
	}
	if began.Before(r.nextForecast) {
		return nil
	}

	canFree, err := r.canFree(need - r.returning.expected().Bytes)
	r.nextForecast = after(began, 20).Add(forecastInterval)
	r.isStuck.Store(r.returning.isStuck())
	nearlyFull := !canFree || r.isStuck.Load()
	if nearlyFull {
		r.refreshOwnUse(!r.nearlyFull.Load())
	}
	r.nearlyFull.Store(nearlyFull)
	return err
}

// canFree reports whether deleting unneeded messages would free the given number of bytes. Like
// deleteUnneeded, it looks at as few segments as possible.
func (r *reclaimer) canFree(need int64) (bool, error) {
	all := r.log.droppable()
	for size := need; need > 0; size *= 4 {
		segs := all.covering(size)
		found, err := r.surveySegments(segs, false)
		if err != nil {
			return false, err
		}
		if _, gain := r.pick(found.segments, need, space.LastResort); gain >= need || len(segs) == len(all) {
			return gain+found.unconfirmed >= need, nil
		}
	}
	return true, nil
}

// logDiskLevel logs when the store starts to refuse messages, and when it accepts them again.
func (r *reclaimer) logDiskLevel() {
	full, u := r.ledger.IsFull(), r.ledger.Usage()
	switch {
	case full == r.loggedFull:
	case full:
		holder := r.explainShortage()
		r.opts.Logger.Warn("the disk is nearly full; refusing publishes",
			"free", u.Free, "reserve", u.Reserve, "log_bytes", r.size(), "dir", r.opts.Dir, "why", holder.String(), "hint", holder.Remedy)
	default:
		r.opts.Logger.Info("disk space is available again; accepting publishes", "free", u.Free)
	}
	r.loggedFull = full
}
