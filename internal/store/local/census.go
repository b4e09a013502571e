package local

import (
	"cmp"
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// census is a survey of the whole store that adds up, by publisher, the bytes that the reclaimer
// may not delete. Afterward, only the writes of small users are added; see admitSmallUserLocked.
type census struct {
	backlog holdings // the pending messages that are not overdue, each counted once
	total   holdings // the same, plus the retained and delayed messages

	// For the reports: total by client ID, and the largest backlogs.
	publishers fair.Usage
	largest    []store.Backlog

	capacity int64 // see reclaimer.capacity
	free     int64 // includes what the reclaimer may delete
	// isCapped means that Options.RetentionBytes deletes pending messages before they fill the
	// disk, so they count against nobody.
	isCapped bool
}

// holdings are the bytes of each user. settled omits the newest messages, which subscribers may
// have acknowledged without that being recorded yet.
type holdings struct{ all, settled fair.Usage }

func (h *holdings) add(user string, n int64, isSettled bool) {
	h.all.Add(user, n)
	if isSettled {
		h.settled.Add(user, n)
	}
}

const diskResource = "the space of pending, retained and delayed messages"

// maxCapacity stands in for the size of a disk without a limit. Its multiples do not overflow.
const maxCapacity = 1 << 56

// capacity returns the size to which the log and the kept messages can grow. Only the reclaimer's
// goroutine may call it, because the terms do not add up in the middle of a deletion.
func (r *reclaimer) capacity() int64 {
	returning := r.returning.expected().Bytes + r.returning.segments.waiting.bytes()
	if snap := r.snapshots.current.Load(); snap != nil {
		returning += snap.heldBytes()
	}

	// A write between the two readings is missing from both, so try for a quiet moment. In the
	// other order, it would count twice, and let a user pass its share.
	const attempts = 3
	size, u := r.size(), r.ledger.MeasureLow()
	for i := 1; i < attempts && r.size() != size; i++ {
		size, u = r.size(), r.ledger.MeasureLow()
	}
	unwritten := u.Promised - u.Unflushed
	return min(u.Available()-u.Reserve+unwritten+returning+size, maxCapacity)
}

// takeCensus covers the log below end, and updates r.ownUse. Any goroutine may call it, even while
// segments are deleted.
func (r *reclaimer) takeCensus(capacity, end int64) (*census, error) {
	limit := r.opts.RetentionBytes
	c := &census{capacity: capacity, isCapped: limit > 0 && limit <= capacity}
	if err := cmp.Or(r.countPending(c, end), r.countInView(c)); err != nil {
		return nil, err
	}

	pending := c.backlog.all.Total()
	if c.isCapped {
		pending = min(pending, limit)
	}
	c.free = space.Reusable(capacity, pending)
	r.ownUse.Store(r.describeOwnUse(c))
	return c, nil
}

// countPending adds the pending messages below end to c, except for the overdue ones, which the
// reclaimer may delete when it needs their space.
func (r *reclaimer) countPending(c *census, end int64) error {
	now, segs := r.log.now(), r.log.allSegments()
	settledAt, overdueAt := now-r.settleTime().Milliseconds(), now-r.opts.RetentionTime.Milliseconds()
	overdueEnd := r.findOverdueEnd(segs, overdueAt)

	v := &survey{end: end, omitsRemoved: true, stop: r.stop, largest: ranking{limit: namedHolders}}
	v.eachMessage = func(h *header, body []byte) {
		if h.offset < overdueEnd && h.time < overdueAt {
			return
		}
		p, _ := parseMessage(h, body) // a damaged message counts against nobody
		c.publishers.Add(p.rec.Publisher.Client, h.size())
		user := p.rec.Publisher.Holder()
		if c.isCapped {
			user = fair.Nobody
		}
		isSettled := h.time < settledAt
		c.backlog.add(user, h.size(), isSettled)
		c.total.add(user, h.size(), isSettled)
	}

	// The reclaimer may have deleted some of segs by now. Their kept messages would count twice if
	// the tables were not cut off where segs begins, because followIntoView finds them too.
	tables, err := r.kept.lists()
	if err != nil {
		return err
	}
	for _, l := range tables {
		if from, to := l.offsets.From, min(l.offsets.To, segs[0].base); from < to {
			v.kept = append(v.kept, r.kept.list(index.Range{From: from, To: to}))
		}
	}
	for i := 0; i < len(segs) && segs[i].base < end; i++ {
		v.segments = append(v.segments, r.followIntoView(r.log.segmentList(segs, i, end)))
	}
	err = r.surveyor.run(v)
	c.largest = v.largest.top(namedHolders)
	return err
}

// findOverdueEnd returns the offset below which a message from before overdueAt is overdue. As in
// dropOverdue, such a message must be kept already, or its whole segment must be that old, which
// the creation time of the next segment shows.
func (r *reclaimer) findOverdueEnd(segs segments, overdueAt int64) (end int64) {
	if r.opts.RetentionTime <= 0 {
		return 0
	}
	for i, seg := range segs {
		if i == 0 || seg.created < overdueAt {
			end = seg.base
		}
	}
	return end
}

// followIntoView makes the list of a segment continue with its kept messages if the segment is
// deleted. A census that started over instead might never finish on a busy disk.
func (r *reclaimer) followIntoView(l *recordList) *recordList {
	inSegment := l.each
	l.each = func(ranges []index.Range, visit visitor) error {
		next := l.offsets.From
		err := inSegment(ranges, func(i int, h *header, body []byte) error {
			next = h.offset + 1
			return visit(i, h, body)
		})
		if errors.Is(err, kv.Stop) || r.kept.Load().first <= l.offsets.From {
			return err
		}
		return r.kept.each(next, l.offsets.To, func(h *header, value []byte) error {
			return visit(int(h.offset-l.offsets.From), h, value[recordHeader:])
		}, r.kept.skipDamaged)
	}
	return l
}

// countInView adds the retained and delayed messages, with the room for their compaction.
func (r *reclaimer) countInView(c *census) error {
	add := func(by store.Publisher, size int64) error {
		c.total.add(by.Holder(), space.ViewCopies*size, true)
		c.publishers.Add(by.Client, space.ViewCopies*size)
		if isClosed(r.stop) {
			return kv.Stop
		}
		return nil
	}
	err := kv.Each(r.view.db, []byte{keyRetained}, func(_, value []byte) error {
		_, p, _ := parseStored(value, r.kept.salt) // a damaged message counts against nobody
		return add(p.rec.Publisher, storedSize(value)+int64(2*len(p.rec.Topic)))
	})
	if messages, _ := r.log.CountDelayed(); err != nil || messages == 0 {
		return err
	}
	return view.EachDelayed(r.view.db, store.DelayedQuery{}, func(d *store.Delayed) error {
		size := d.Size()
		if _, isStub := r.view.delayedStub(d); isStub {
			_, _, size = store.SplitDelayedKey(d.Key)
		}
		return add(store.NewPublisher(d.Publisher, d.User), recordHeader+store.DelayedKeyLength+size)
	})
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
