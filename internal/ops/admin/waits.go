package admin

import (
	"cmp"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/waiting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file decides when a message has waited too long, for clients, groups, bridges and webhooks
// alike. Both the problems and Explain use its verdict.

const (
	// maxWait leaves room for the error of one RecordInterval within the promised minute.
	maxWait = 45 * time.Second
	// trendTime is how long it takes to tell that a reader has stopped, or keeps falling behind.
	trendTime = 30 * time.Second
	// minPileUp is the number of further messages that make such a trend a problem before maxWait.
	minPileUp = 10

	maxTracked = 50_000 // further readers are tracked once others have caught up
	maxRanked  = 1000   // the readers that each query examines again
)

// reader identifies a group or a session. A session keeps its wait across a quick reconnect.
type reader struct {
	name    string
	isGroup bool
}

func (r reader) find(m *session.Manager, q *waiting.Query) (waiting.Wait, bool) {
	if r.isGroup {
		return m.GroupWait(r.name, q)
	}
	if c := m.Client(r.name); c != nil {
		return c.Wait(q)
	}
	return waiting.Wait{}, false
}

// trackedWait is the wait of a reader that has had old messages at each of the latest samples.
type trackedWait struct {
	reader
	waiting.Wait
	// began limits the age of its messages, because the time that a session was offline does not
	// count, and neither does the age of a retained or replayed message.
	began             time.Time
	moved             time.Time // when its oldest message last changed
	grew              time.Time // when peakLag last rose
	firstLag, peakLag int64
}

// advance returns t with a newer observation.
func (t trackedWait) advance(w waiting.Wait, now time.Time) *trackedWait {
	if w.At != t.At {
		t.moved = now
	} else if t.Since.Before(w.Since) { // the timeline forgets
		w.Since = t.Since
	}
	t.Wait = w
	if w.Lag > t.peakLag {
		t.peakLag, t.grew = w.Lag, now
	}
	return &t
}

func (t *trackedWait) age(now time.Time) time.Duration {
	return min(now.Sub(t.Since), now.Sub(t.began))
}

func (t *trackedWait) isStalled(now time.Time) bool { return now.Sub(t.moved) >= trendTime }

// isGrowing tolerates the dips of a reader that takes a page at a time.
func (t *trackedWait) isGrowing(now time.Time) bool {
	return t.Lag >= t.firstLag+minPileUp && t.Lag >= t.peakLag-t.peakLag/10 && now.Sub(t.grew) < trendTime
}

// isFallingBehind reports whether the lag grows although the node itself is not in the way.
func (t *trackedWait) isFallingBehind(now time.Time) bool {
	return (t.Cause.IsSubscriber() || t.Cause == waiting.CatchUp) && t.isGrowing(now)
}

// pileUp estimates how many messages have queued up. A session's lag will not do, because it
// includes other topics, and thus grows for a sleeping device with a single command.
func (t *trackedWait) pileUp() int64 {
	if t.isGroup {
		return t.Lag - t.firstLag
	}
	return t.Postponed
}

func (t *trackedWait) isOverdue(now time.Time) bool {
	return t.age(now) >= maxWait ||
		(t.Holdup == nil && t.pileUp() >= minPileUp && now.Sub(t.began) >= trendTime && (t.isStalled(now) || t.isGrowing(now)))
}

// waits is the result of one RecordWaits. It is immutable.
type waits struct {
	timeline  waiting.Timeline
	tracked   map[reader]*trackedWait
	ranked    []*trackedWait // those that may become overdue before the next sample
	untracked int
}

// RecordWaits samples the oldest waiting message of each client and group. It must be called every
// RecordInterval, by one goroutine.
func (h *History) RecordWaits(m *session.Manager, now time.Time) {
	old := h.waits.Load()
	next := &waits{timeline: old.timeline.Extend(now, m.LogEnds()), tracked: map[reader]*trackedWait{}}
	// With the old timeline, a reader that keeps up is not found, and costs no memory.
	q, room := &waiting.Query{Timeline: old.timeline}, maxTracked-len(old.tracked)
	track := func(r reader, w waiting.Wait) {
		switch t := old.tracked[r]; {
		case t != nil:
			next.tracked[r] = t.advance(w, now)
		case room > 0 || w.Holdup != nil:
			next.tracked[r] = &trackedWait{reader: r, Wait: w, began: q.Last, moved: q.Last, firstLag: w.Lag, peakLag: w.Lag}
			room--
		default:
			next.untracked++
		}
	}
	for _, name := range m.GroupNames() {
		if w, found := m.GroupWait(name, q); found {
			track(reader{name, true}, w)
		}
	}
	for _, c := range m.ActiveClients() {
		if w, found := c.Wait(q); found {
			track(reader{name: c.ID()}, w)
		}
	}
	for _, t := range next.tracked {
		if t.isOverdue(now.Add(RecordInterval)) {
			next.ranked = append(next.ranked, t)
		}
	}
	slices.SortFunc(next.ranked, compareWaits)
	h.waits.Store(next)
}

// compareWaits puts back ends first, so that a fleet of sleeping devices cannot hide them.
func compareWaits(a, b *trackedWait) int {
	rank := func(t *trackedWait) int {
		if t.isGroup || store.KindOf(t.name).IsConsumer() {
			return 0
		}
		return 1
	}
	return cmp.Or(rank(a)-rank(b), cmp.Compare(b.pileUp(), a.pileUp()), a.began.Compare(b.began), cmp.Compare(a.name, b.name))
}

// recheck returns the present state of a tracked reader, or nil if it is not overdue. A problem
// therefore ends as soon as the reader recovers.
func (ws *waits) recheck(m *session.Manager, t *trackedWait, now time.Time) *trackedWait {
	w, found := t.find(m, &waiting.Query{Timeline: ws.timeline})
	t = t.advance(w, now)
	if found && t.isOverdue(now) {
		return t
	}
	return nil
}

// overdueReads returns the RocketMQ queues that this node reads too late, the worst first.
func (a *Admin) overdueReads(now time.Time) []store.ReadDelay {
	if a.opts.Cluster == nil {
		return nil
	}
	all := slices.DeleteFunc(a.opts.Cluster.ReadDelays(), func(d store.ReadDelay) bool { return now.Sub(d.Since) < maxWait })
	slices.SortFunc(all, func(a, b store.ReadDelay) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Queue, b.Queue)) })
	return all
}
