package systemlog

import (
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// The lag of a queue is the time for which this node has known of a record that its view has not
// applied. The node learns of records from pull responses and from its own writes, so measuring
// takes no request and no broker's clock.

// maxMarks limits progress.marks. At the limit, neighbors are merged, which overstates the lag.
const maxMarks = 1024

// mark is an end of the queue that the view has not reached.
type mark struct {
	end   int64
	since time.Time // when the node learned of it
	own   int64     // the weight of this node's records since the previous mark
}

// progress is what a Reader shares with the goroutines that depend on its view. Its offsets are
// offsets of the view.
type progress struct {
	mu       sync.Mutex // a leaf
	applied  int64
	caughtUp bool // see Reader.caughtUp
	// since when the Reader has been waiting for messages from the broker; zero while it has some
	idleSince time.Time
	marks     []mark // in ascending order
	own       int64  // the sum of mark.own
	goals     []*goal
}

// advance records the state of the view.
func (p *progress) advance(applied int64, caughtUp bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.applied, p.caughtUp = applied, caughtUp
	if !caughtUp {
		p.idleSince = time.Time{} // View.Rebuild can take long.
	}
	for len(p.marks) > 0 && p.marks[0].end <= applied {
		p.own -= p.marks[0].own
		p.marks = p.marks[1:]
	}
	p.releaseGoalsLocked()
}

func (p *progress) beginPull() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.idleSince.IsZero() {
		p.idleSince = time.Now()
	}
}

// endPull records the end of the queue that a pull response has reported.
func (p *progress) endPull(end int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if end > p.applied {
		p.idleSince = time.Time{}
	}
	p.markLocked(end, 0)
}

func (p *progress) markLocked(end, own int64) {
	if end <= p.applied {
		return
	}
	if end > p.knownEndLocked() {
		if len(p.marks) == maxMarks {
			p.mergeMarksLocked()
		}
		p.marks = append(p.marks, mark{end: end, since: time.Now()})
	}
	p.marks[len(p.marks)-1].own += own
	p.own += own
}

func (p *progress) mergeMarksLocked() {
	merged := p.marks[:0]
	for pair := range slices.Chunk(p.marks, 2) {
		merged = append(merged, mark{end: pair[1].end, since: pair[0].since, own: pair[0].own + pair[1].own})
	}
	p.marks = merged
}

func (p *progress) knownEndLocked() int64 {
	if len(p.marks) == 0 {
		return p.applied
	}
	return p.marks[len(p.marks)-1].end
}

// resetEnd replaces all known ends, which a truncation or a seal may have made unreachable.
func (p *progress) resetEnd(end int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.marks, p.own, p.idleSince = nil, 0, time.Time{}
	p.markLocked(end, 0)
	p.failGoalsLocked(errEndChanged)
}

// publishEnd is called when the Reader has established the end of its queue anew.
func (r *Reader) publishEnd() {
	w := r.q.Writer
	w.mu.Lock()
	w.written = min(w.written, r.end)
	w.mu.Unlock()

	r.publishProgress()
	r.progress.resetEnd(r.end)
}

func (r *Reader) publishProgress() { r.progress.advance(r.checkpoint.Offset, r.caughtUp) }

// timeLeftLocked returns how much longer the broker may take to serve a record that has been known
// since the given time. The time that the view takes does not count.
func (p *progress) timeLeftLocked(known time.Time) time.Duration {
	if p.idleSince.IsZero() {
		return cluster.QueryTimeout
	}
	return cluster.QueryTimeout - min(time.Since(p.idleSince), time.Since(known))
}

// NoteWritten adds a record whose Done is reporting success to the result of Backlog.
func (q *Queue) NoteWritten(weight int64) {
	end, p := q.Writer.Written(), &q.Reader.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	p.markLocked(end, weight)
}

// Backlog returns the lag of q, and the weight of this node's records that the view has yet to
// apply. Both are 0 while the broker does not serve the queue, which is an outage instead.
func (q *Queue) Backlog() (lag time.Duration, own int64) {
	if q.Reader.IsFailing() {
		return 0, 0
	}

	p := &q.Reader.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.marks) == 0 || p.timeLeftLocked(p.marks[0].since) <= 0 {
		return 0, 0
	}
	return time.Since(p.marks[0].since), p.own
}

// IsBehind reports whether the view is catching up with q, or lacks records that are known.
func (q *Queue) IsBehind() bool {
	p := &q.Reader.progress
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.caughtUp || len(p.marks) > 0
}

// Lag returns the longest lag of the log's queues.
func (l *Log) Lag() (longest time.Duration) {
	for _, q := range l.Queues {
		lag, _ := q.Backlog()
		longest = max(longest, lag)
	}
	return longest
}

// Name returns Options.Name.
func (l *Log) Name() string { return l.opts.Name }

// Topic returns the topic of the original queues.
func (l *Log) Topic() string { return l.topic }
