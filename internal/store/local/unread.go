package local

import (
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A reader counts a message as dropped when it finds that the message has expired or exceeds its
// queue limit. If the store deletes such a message first, the store has to count it instead.

// countUnread counts the records of some lists that are about to be deleted, for the readers that
// have not reached them. It returns a function to call once they have been deleted.
func (v *survey) countUnread(lists ...*recordList) (report func(), err error) {
	excess, expired := newPendingSet(v.end), newPendingSet(v.end)
	expired.selectsExpired = true
	for _, h := range v.overLimit {
		excess.add(v.unlimitedFrom(h, h.limitAt+1))
	}
	for _, h := range v.withExpired {
		expired.add(v.unlimitedFrom(h, 0))
	}
	sets := map[store.DropCause]*pendingSet{store.DropBeyondLimit: excess, store.DropExpired: expired}
	if v.omitsRemoved {
		sets[store.DropRemoved] = newPendingSet(v.end)
		for _, h := range v.removed {
			sets[store.DropRemoved].add(v.unlimitedFrom(h, 0))
		}
	}
	for _, set := range sets {
		if err := v.countDeleted(set, lists); err != nil {
			return nil, fmt.Errorf("%w: %w", errPendingScan, err)
		}
	}
	return func() {
		for cause, set := range sets {
			for _, h := range set.finish() {
				v.s.reportDropped(h.Backlog, cause)
			}
		}
	}, nil
}

// unlimitedFrom returns a new holder without a queue limit, which claims the published messages of
// h from an offset on.
func (v *survey) unlimitedFrom(h *holder, offset int64) *holder {
	rest := &holder{Backlog: store.Backlog{Recipient: h.Recipient}, missed: v.s.missedRetainedOf(h)}
	for _, c := range h.claims {
		if !store.IsReservedTopic(c.filter) {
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
