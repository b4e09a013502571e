package local

import (
	"cmp"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
)

// ranking collects the largest backlogs in bounded memory.
type ranking struct {
	limit int
	all   []store.Backlog
}

func (r *ranking) add(b store.Backlog) {
	r.all = append(r.all, b)
	if len(r.all) > 2*r.limit {
		r.all = r.top(r.limit)
	}
}

// top returns up to n backlogs, the largest first.
func (r *ranking) top(n int) []store.Backlog {
	slices.SortFunc(r.all, func(a, b store.Backlog) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Recipient, b.Recipient))
	})
	return r.all[:min(n, len(r.all))]
}

// Backlogs returns up to limit of the backlogs that are not empty, the largest first. It reads the
// pending messages, oldest first, and complete is false if the deadline cut that short. The backlog
// of a connected client includes what it has acknowledged since it last recorded its progress.
func (s *Store) Backlogs(limit int, deadline time.Time) (largest []store.Backlog, complete bool, err error) {
	err = s.withView(func() error {
		for {
			end, segs := s.next.Load(), *s.segs.Load()
			v := &survey{end: end, largest: ranking{limit: limit}, deadline: deadline}
			v.kept = []*recordList{s.kept.list(index.Range{To: segs[0].base})}
			for i := 0; i < len(segs) && segs[i].base < end; i++ {
				v.segments = append(v.segments, s.segmentList(segs, i, end))
			}
			// The scan fails if retention removes one of the segments.
			if err := s.surveyor.run(v); err == nil || (*s.segs.Load())[0] == segs[0] {
				largest, complete = v.largest.top(limit), !v.isLate()
				return err
			}
		}
	})
	return largest, complete, err
}
