package retained

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// RenewOptions selects the records that Renew returns.
type RenewOptions struct {
	Queues []view.RefreshCutoff // for each queue of the log, which records will be trimmed soon
	// Starts holds the starting points, by queue. A value that precedes one counts as missing. The
	// point's author may have taken it for expired, with another clock or another KeepFor.
	Starts map[int]int64
	// Chosen reports whether this node is the live node responsible for a topic. Records that are
	// missing from the log are rewritten regardless of which node is responsible.
	Chosen func(topic string) bool
}

// Renew returns a batch of records that the caller must append to the log again, omitting expired
// messages. It sets only their Data and Annotation. The after argument is "" on the first call, and
// the returned next value on later calls. next is "" at the end.
func (v *View) Renew(after string, opts *RenewOptions) (recs []view.Entry, next string, err error) {
	now := v.opts.Now()
	want := func(e *entry) bool {
		q := v.QueueOf(e.rec.Topic)
		d := &opts.Queues[q]
		switch {
		case e.offset == lost, e.offset < opts.Starts[q]:
			return v.isNeeded(e, now)
		case e.kind() == keyTombstone || e.stored >= d.Before:
			return false
		}
		return !v.isExpired(e, now) && (e.stored < d.Dropped || opts.Chosen(e.rec.Topic))
	}
	return v.selectRecords(after, want)
}

// selectRecords returns one batch of the wanted entries, as rewritten records. It omits the queues
// that have not caught up, because their entries may have been deleted long ago.
func (v *View) selectRecords(after string, want func(*entry) bool) (recs []view.Entry, next string, err error) {
	done, err := v.keeper.Use()
	if err != nil {
		return nil, "", err
	}
	defer done()
	from := []byte{keyRetained}
	if after != "" {
		from = []byte(after)
	}
	kind := from[0]
	before := v.states()
	batch, at, err := scanEntries(v.db, from, kind, maxScanSteps, func(e *entry) bool {
		return want(e) && before[v.QueueOf(e.rec.Topic)].caughtUp
	})
	current := v.states()
	for _, e := range batch {
		if q := v.QueueOf(e.rec.Topic); current[q].restarts != before[q].restarts {
			continue
		}
		rec := slices.Clone(e.raw)
		rec[atFlags] |= flagRewritten
		annotation, err := annotationOf(v.db, &e.rec.Record)
		if err != nil {
			return nil, "", err
		}
		recs = append(recs, view.Entry{Data: rec, Annotation: annotation})
	}
	switch {
	case at != nil:
		next = string(at)
	case kind == keyRetained:
		next = string([]byte{keyTombstone})
	}
	return recs, next, err
}

// sweepSteps is the number of retained messages that one Sweep examines.
const sweepSteps = 1000

// Sweep removes a batch of expired retained messages from this node's view. They become tombstones,
// so that an older message cannot replace them. The after argument is "" on the first call, and the
// returned next value on later calls. next is "" at the end.
func (v *View) Sweep(after string) (next string, err error) {
	if v.stats.Messages.Load() == 0 {
		return "", nil
	}
	expired, next, err := v.expired(after)
	for _, e := range expired {
		if err == nil {
			err = v.expire(e)
		}
	}
	return next, err
}

func (v *View) expired(after string) (expired []*entry, next string, err error) {
	done, err := v.keeper.Use()
	if err != nil {
		return nil, "", err
	}
	defer done()
	from := []byte{keyRetained}
	if after != "" {
		from = []byte(after)
	}
	now := v.opts.Now()
	expired, at, err := scanEntries(v.db, from, keyRetained, sweepSteps, func(e *entry) bool { return v.isExpired(e, now) })
	return expired, string(at), err
}

// expire replaces e with a tombstone, unless another message has already replaced it.
func (v *View) expire(e *entry) error {
	return v.write(v.QueueOf(e.rec.Topic), func(t *txn) error {
		current, err := t.get(e.rec.Topic)
		if err != nil || current == nil || current.rec.Position != e.rec.Position || current.kind() == keyTombstone {
			return err
		}
		tomb := *current
		tomb.raw = AppendRecord(nil, &store.Message{Topic: e.rec.Topic}, e.rec.time)
		SetPosition(tomb.raw, e.rec.Position)
		tomb.rec = record{}
		if err := tomb.rec.decode(tomb.raw); err != nil {
			return err
		}
		return t.put(current, &tomb, nil)
	})
}
