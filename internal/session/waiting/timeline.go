package waiting

import (
	"sort"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// maxMarks limits the marks of a queue. Older positions get the age of the oldest mark.
const maxMarks = 64

// Timeline knows where the queues of the log ended at recent times. It is immutable.
type Timeline struct {
	Last  time.Time              // of the latest sample; zero if there is none
	marks map[store.Queue][]mark // oldest first
}

type mark struct {
	at  time.Time
	end int64
}

// Extend returns a timeline with one more sample, and without the queues that ends lacks. It may be
// called only once for t.
func (t Timeline) Extend(at time.Time, ends []store.Position) Timeline {
	next := Timeline{Last: at, marks: make(map[store.Queue][]mark, len(ends))}
	for _, end := range ends {
		marks := t.marks[end.Queue]
		if n := len(marks); n == 0 || marks[n-1].end < end.Offset {
			marks = append(marks[max(0, n+1-maxMarks):], mark{at, end.Offset})
		}
		next.marks[end.Queue] = marks
	}
	return next
}

// firstSeen returns the time of the first sample that included p, or the zero time if none has.
func (t Timeline) firstSeen(p store.Position) time.Time {
	marks := t.marks[p.Queue]
	if len(marks) == 0 || marks[len(marks)-1].end <= p.Offset {
		return time.Time{}
	}
	return marks[sort.Search(len(marks), func(i int) bool { return marks[i].end > p.Offset })].at
}
