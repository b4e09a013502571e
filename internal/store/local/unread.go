package local

import (
	"fmt"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A reader counts a message as dropped when it finds that the message has expired or exceeds its
// queue limit. If the store deletes such a message first, the store has to count it instead.

// unreadReaders holds readers that skip some messages, by the reason for which they do.
type unreadReaders struct {
	byCause map[store.DropCause][]*holder
	size    int64 // their approximate memory in bytes
	// overflowed means that the readers did not fit into memory, so none of them is listed.
	overflowed bool
}

func (u *unreadReaders) add(cause store.DropCause, h *holder) {
	if len(h.claims) == 0 {
		return
	}
	if u.byCause == nil {
		u.byCause = map[store.DropCause][]*holder{}
	}
	u.byCause[cause], u.size = append(u.byCause[cause], h), u.size+h.size()
}

// isFull reports whether the readers should be counted now. Their pendingSet is some times larger.
func (u *unreadReaders) isFull(s *surveyor) bool { return u.size > s.maxBytes/4 }

// noteUnread remembers the claims for which a scan has skipped messages of a reader.
func (v *survey) noteUnread(h *holder) error {
	if !v.countsUnread || v.unread.overflowed {
		return nil
	}
	if h.isAtLimit() {
		v.noteClaims(store.DropBeyondLimit, h, h.limitAt+1, func(c claim) bool { return c.interest.lastCounted > h.limitAt })
	}
	v.noteClaims(store.DropExpired, h, 0, func(c claim) bool { return c.interest.lastSkipped >= max(c.from, 1) })
	if h.until != 0 {
		v.noteClaims(store.DropRemoved, h, 0, anyClaim)
	}
	switch {
	case !v.unread.isFull(v.s):
	case v.deleting: // the marks of further readers would make no difference
		return v.flushUnread(&v.dropped, slices.Concat(v.kept, v.segments))
	default:
		v.unread = unreadReaders{overflowed: true}
	}
	return nil
}

func (v *survey) noteClaims(cause store.DropCause, h *holder, from int64, selects func(claim) bool) {
	if slices.ContainsFunc(h.claims, selects) {
		v.unread.add(cause, v.unlimitedFrom(h, from, selects))
	}
}

func anyClaim(claim) bool { return true }

// countUnread counts the records of some lists that are about to be deleted, for the readers that
// have not reached them. It returns a function to call once they have been deleted.
func (v *survey) countUnread(lists ...*recordList) (report func(), err error) {
	tally := v.dropped
	v.dropped = dropTally{}
	if v.unread.overflowed {
		err = v.countAllReaders(&tally, lists)
	} else {
		err = v.countReaders(&tally, lists)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errPendingScan, err)
	}
	return func() { tally.report(v.s) }, nil
}

// countAllReaders replaces countReaders if the survey could not remember which readers have skipped
// messages. It does not need to know where a reader has reached its queue limit, because the
// earlier messages are marked.
func (v *survey) countAllReaders(tally *dropTally, lists []*recordList) error {
	again := &survey{s: v.s, now: v.now, end: lists[len(lists)-1].offsets.To, limitOf: v.limitOf, omitsRemoved: v.omitsRemoved}
	err := again.eachReader(func(h *holder) error {
		if h.limit > 0 {
			again.noteClaims(store.DropBeyondLimit, h, 0, anyClaim)
		}
		again.noteClaims(store.DropExpired, h, 0, anyClaim)
		if h.until != 0 {
			again.noteClaims(store.DropRemoved, h, 0, anyClaim)
		}
		if !again.unread.isFull(v.s) {
			return nil
		}
		return again.flushUnread(tally, lists)
	})
	if err != nil {
		return err
	}
	return again.flushUnread(tally, lists)
}

// flushUnread is like countReaders, but then forgets the readers.
func (v *survey) flushUnread(tally *dropTally, lists []*recordList) error {
	err := v.countReaders(tally, lists)
	v.unread = unreadReaders{}
	return err
}

// countReaders adds to tally what the readers in v.unread lose with some lists.
func (v *survey) countReaders(tally *dropTally, lists []*recordList) error {
	for cause, readers := range v.unread.byCause {
		set := newPendingSet(v.end)
		set.selectsExpired = cause == store.DropExpired
		for _, h := range readers {
			set.add(v.unlimitedFrom(h, 0, anyClaim))
		}
		if err := v.countDeleted(set, lists); err != nil {
			return err
		}
		for _, h := range set.finish() {
			tally.add(v.s, h.Backlog, cause)
		}
	}
	return nil
}

// dropTally holds the numbers of dropped messages until they can be reported. If a deletion affects
// more MQTT clients than it has memory for, it adds up the rest without their names.
type dropTally struct {
	named   []droppedBacklog
	size    int64 // the approximate memory of named, in bytes
	unnamed map[store.DropCause]int64
}

type droppedBacklog struct {
	store.Backlog
	cause store.DropCause
}

func (t *dropTally) add(s *surveyor, b store.Backlog, cause store.DropCause) {
	const entrySize = 96
	if t.size <= s.maxBytes/4 || !s.isOrdinaryClient(b.Recipient) {
		t.named, t.size = append(t.named, droppedBacklog{b, cause}), t.size+entrySize+int64(len(b.Recipient))
		return
	}
	if t.unnamed == nil {
		t.unnamed = map[store.DropCause]int64{}
	}
	t.unnamed[cause] += b.Messages
}

func (t *dropTally) report(s *surveyor) {
	for _, d := range t.named {
		s.reportDropped(d.Backlog, d.cause)
	}
	for cause, n := range t.unnamed {
		s.reportDropped(store.Backlog{Messages: n}, cause)
	}
}

// isOrdinaryClient reports whether a recipient is neither a consumer nor an import, both of which
// act on their losses.
func (s *surveyor) isOrdinaryClient(recipient string) bool {
	im := s.importing.Load()
	return !store.KindOf(recipient).IsConsumer() && (im == nil || recipient != im.reader.Client)
}

// unlimitedFrom returns a new holder without a queue limit, which claims the published messages of
// some claims of h from an offset on. It refers to no pendingSet.
func (v *survey) unlimitedFrom(h *holder, offset int64, selects func(claim) bool) *holder {
	rest := &holder{Backlog: store.Backlog{Recipient: h.Recipient}, missed: v.s.missedRetainedOf(h)}
	for _, c := range h.claims {
		if !store.IsReservedTopic(c.filter) && selects(c) {
			rest.claims = append(rest.claims, claim{holder: rest, filter: c.filter, from: max(c.from, offset), wants: c.wants})
		}
	}
	return rest
}

func (v *survey) countDeleted(set *pendingSet, lists []*recordList) error {
	if set.size == 0 {
		return nil
	}
	for _, l := range lists {
		err := l.each(set.candidates(v.s.topics.log, l), func(i int, h *header, body []byte) error {
			if v.deleting || !l.marked(i) {
				set.count(h, body, v.now)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *surveyor) missedRetainedOf(h *holder) func(string) {
	if events := s.events.Load(); events != nil && events.MissedRetained != nil {
		return events.MissedRetained(h.Recipient)
	}
	return nil
}

// reportDropped reports that messages of a recipient have been deleted.
func (s *surveyor) reportDropped(b store.Backlog, cause store.DropCause) {
	if im := s.importing.Load(); im != nil && b.Recipient == im.reader.Client {
		im.lost.Add(b.Messages)
	} else if events := s.events.Load(); events != nil && events.Dropped != nil {
		events.Dropped(b.Recipient, b.Messages, cause)
	}
}
