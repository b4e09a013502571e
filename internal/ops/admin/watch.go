package admin

import (
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	mostWatches   = 8
	mostWatched   = 100              // messages that a watch shows
	watchedASec   = 200              // that it takes in a second; the rest is counted
	watchIdle     = 30 * time.Second // after the last question, when it ends
	mostReadBack  = 100_000          // offsets of a queue that are looked through for older messages
	firstReadBack = 1000
	readBackTime  = 200 * time.Millisecond
	readBackBytes = 1 << 20
)

// Watched is what was published to topics of a filter lately.
type Watched struct {
	Messages []Seen `json:"messages" doc:"The newest first, at most 100."`
	Count    int64  `json:"count" doc:"Messages since this filter was first asked for."`
}

// watches are filters that somebody looks at.
type watches struct {
	mu     sync.Mutex
	all    map[string]*watch
	closed bool
}

// watch is a subscription of nobody's: it keeps the last messages, and delays none.
type watch struct {
	sub   router.Subscription
	timer *time.Timer   // ends it; nil until it has begun. watches.mu guards it
	begun chan struct{} // closed when it has, or when fault says why not
	fault error

	mu       sync.Mutex
	messages []Seen // the oldest first
	count    int64
	second   int64 // Unix
	taken    int   // in that second
}

// Deliver implements router.Target.
func (w *watch) Deliver(rec *store.Record, _ []*router.Subscription) {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.sub.Wants(rec.Position) { // it is read from the log
		return
	}
	w.count++
	if now.Unix() != w.second {
		w.second, w.taken = now.Unix(), 0
	}
	if w.taken++; w.taken > watchedASec {
		return
	}
	if len(w.messages) == mostWatched {
		w.messages = append(w.messages[:0], w.messages[1:]...)
	}
	w.messages = append(w.messages, seenOf(rec, now))
}

// Messages returns what was published lately to topics that filter matches. The first question looks for messages in the log, and has those that come from then on kept, until nobody
// has asked for 30 s. It may wait for the store.
func (a *Admin) Messages(filter string) (Watched, error) {
	if err := checkFilter(filter); err != nil {
		return Watched{}, err
	}
	w, err := a.watch(filter)
	if err != nil {
		return Watched{}, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	out := Watched{Messages: append([]Seen{}, w.messages...), Count: w.count}
	slices.Reverse(out.Messages)
	return out, nil
}

// watch returns the watch of a filter, which it begins when there is none. Nothing is locked while the store is asked.
func (a *Admin) watch(filter string) (*watch, error) {
	ws := &a.watches
	ws.mu.Lock()
	w := ws.all[filter]
	switch {
	case w != nil:
		if w.timer != nil {
			w.timer.Reset(watchIdle)
		}
		ws.mu.Unlock()
		<-w.begun
		return w, w.fault
	case ws.closed || len(ws.all) >= mostWatches:
		ws.mu.Unlock()
		return nil, &Error{Kind: Unavailable, Title: "too many filters are watched", Detail: "there may be 8 at a time", Hint: "one that nobody looks at ends after 30 s"}
	case ws.all == nil:
		ws.all = map[string]*watch{}
	}
	w = &watch{begun: make(chan struct{})}
	w.sub.Target, w.sub.Filter = w, filter
	ws.all[filter] = w
	ws.mu.Unlock()
	defer close(w.begun)
	w.fault = a.beginWatch(w)
	return w, w.fault
}

// beginWatch has messages come to w, and looks for older ones.
func (a *Admin) beginWatch(w *watch) error {
	ws := &a.watches
	_, err := a.opts.Store.Watch(w.sub.Filter)
	if err == nil {
		w.putFirst(a.readBack(w.sub.Filter, a.route(w)))
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	switch {
	case err != nil:
		delete(ws.all, w.sub.Filter)
		return storeError(err)
	case ws.closed:
		return storeError(store.ErrClosed)
	}
	w.timer = time.AfterFunc(watchIdle, func() { a.unwatch(w) })
	return nil
}

// route has the router hand messages to w, and returns from where on. Older messages are in the log: so none is shown twice, and none is left out.
func (a *Admin) route(w *watch) []store.Position {
	w.mu.Lock()
	defer w.mu.Unlock()
	a.opts.Router.Add(&w.sub)
	for _, queue := range a.opts.Store.Queues(w.sub.Filter) {
		w.sub.Start = append(w.sub.Start, store.Position{Queue: queue, Offset: a.opts.Store.Next(queue)})
	}
	return w.sub.Start
}

// putFirst puts messages from the log before those that came meanwhile.
func (w *watch) putFirst(older []Seen) {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := slices.Concat(older, w.messages)
	w.messages = slices.Clone(all[max(0, len(all)-mostWatched):])
}

func (a *Admin) unwatch(w *watch) {
	ws := &a.watches
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.all[w.sub.Filter] != w {
		return
	}
	delete(ws.all, w.sub.Filter)
	a.opts.Router.Remove(&w.sub)
	a.opts.Store.Unwatch(w.sub.Filter)
}

func (ws *watches) close() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.closed = true
	for _, w := range ws.all {
		if w.timer != nil {
			w.timer.Stop()
		}
	}
	ws.all = nil
}

// readBack looks for the last messages below ends: in a few records first, then more, for as long as somebody waits gladly.
func (a *Admin) readBack(filter string, ends []store.Position) []Seen {
	until := time.Now().Add(readBackTime)
	q := &store.Query{Filters: []string{filter}, Match: func(name string) bool { return topic.Match(filter, name) }}
	var found []Seen
	for back := int64(firstReadBack); back <= mostReadBack && len(found) < mostWatched/2 && time.Now().Before(until); back *= 10 {
		found = found[:0]
		for _, end := range ends {
			found = append(found, a.readEnd(end, back, q, until)...)
		}
	}
	slices.SortStableFunc(found, func(a, b Seen) int {
		if a.Time == nil || b.Time == nil {
			return 0
		}
		return a.Time.Compare(*b.Time)
	})
	return found
}

// readEnd reads the last offsets below end.
func (a *Admin) readEnd(end store.Position, back int64, q *store.Query, until time.Time) (found []Seen) {
	for at := max(0, end.Offset-back); at < end.Offset && time.Now().Before(until); {
		recs, next, _, err := a.opts.Store.Read(store.Position{Queue: end.Queue, Offset: at}, q, readBackBytes)
		if err != nil || next <= at {
			return found
		}
		for i := range recs {
			if recs[i].Offset < end.Offset {
				found = append(found, seenOf(&recs[i], time.Time{}))
			}
		}
		found = found[max(0, len(found)-mostWatched):]
		at = next
	}
	return found
}
