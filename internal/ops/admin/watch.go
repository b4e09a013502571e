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
	maxWatches         = 8
	maxWatchedMessages = 100              // messages that a watch keeps
	watchedPerSecond   = 200              // messages kept per second; the rest are only counted
	watchIdle          = 30 * time.Second // a watch ends this long after its last request
	maxReadBack        = 100_000          // offsets per queue that are searched for older messages
	firstReadBack      = 1000
	readBackTime       = 200 * time.Millisecond
	readBackBytes      = 1 << 20
)

// Watched holds the recent messages whose topics match a filter.
type Watched struct {
	Messages []Seen `json:"messages" doc:"Up to 100 messages, newest first."`
	Count    int64  `json:"count" doc:"The number of messages since the first request for this filter."`
}

// watches holds the active watches, keyed by filter.
type watches struct {
	mu     sync.Mutex
	all    map[string]*watch
	closed bool
}

// watch is a subscription without a client. It keeps the most recent messages, and never slows down
// delivery.
type watch struct {
	sub router.Subscription
	// timer ends the watch when it is idle. It is nil until the watch has started, and is guarded
	// by watches.mu.
	timer   *time.Timer
	started chan struct{} // closed once the watch has started or failed; a failure is in err
	err     error

	mu       sync.Mutex
	messages []Seen // oldest first
	count    int64
	second   int64 // the current second, in Unix time
	inSecond int   // messages received in that second
}

// Deliver implements router.Target.
func (w *watch) Deliver(rec *store.Record, _ []*router.Subscription) {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.sub.Wants(rec.Position) { // readBack gets this message from the log instead
		return
	}
	w.count++
	if now.Unix() != w.second {
		w.second, w.inSecond = now.Unix(), 0
	}
	if w.inSecond++; w.inSecond > watchedPerSecond {
		return
	}
	if len(w.messages) == maxWatchedMessages {
		w.messages = append(w.messages[:0], w.messages[1:]...)
	}
	w.messages = append(w.messages, seenOf(rec, now))
}

// Messages returns the recent messages whose topics match filter. The first call for a filter
// searches the log and starts a watch. The watch collects new messages until 30 s pass without a
// call for that filter. This method may block on the store.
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

// watch returns the watch for a filter, and starts one if necessary. It holds no lock while it
// calls the store.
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
		<-w.started
		return w, w.err
	case ws.closed || len(ws.all) >= maxWatches:
		ws.mu.Unlock()
		return nil, &Error{
			Kind: Unavailable, Title: "too many filters are being watched", Detail: "at most 8 can be watched at a time",
			Hint: "a watch ends 30 s after it was last viewed",
		}
	case ws.all == nil:
		ws.all = map[string]*watch{}
	}
	w = &watch{started: make(chan struct{})}
	w.sub.Target, w.sub.Filter = w, filter
	ws.all[filter] = w
	ws.mu.Unlock()
	defer close(w.started)
	w.err = a.startWatch(w)
	return w, w.err
}

// startWatch subscribes w to new messages, and loads older ones from the log.
func (a *Admin) startWatch(w *watch) error {
	ws := &a.watches
	_, err := a.opts.Store.Watch(w.sub.Filter)
	if err == nil {
		w.prepend(a.readBack(w.sub.Filter, a.route(w)))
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

// route adds w to the router, and returns the positions at which live delivery starts. Earlier
// messages are read from the log, so no message is duplicated or missed.
func (a *Admin) route(w *watch) []store.Position {
	w.mu.Lock()
	defer w.mu.Unlock()
	a.opts.Router.Add(&w.sub)
	for _, queue := range a.opts.Store.Queues(w.sub.Filter) {
		w.sub.Start = append(w.sub.Start, store.Position{Queue: queue, Offset: a.opts.Store.Next(queue)})
	}
	return w.sub.Start
}

// prepend inserts messages from the log before those that were delivered in the meantime.
func (w *watch) prepend(older []Seen) {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := slices.Concat(older, w.messages)
	w.messages = slices.Clone(all[max(0, len(all)-maxWatchedMessages):])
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

// readBack searches the log for the last matching messages before the given end positions. It
// starts with a short range, and widens the range until it has enough messages or readBackTime has
// passed.
func (a *Admin) readBack(filter string, ends []store.Position) []Seen {
	until := time.Now().Add(readBackTime)
	q := &store.Query{Filters: []string{filter}, Match: func(name string) bool { return topic.Match(filter, name) }}
	var found []Seen
	for back := int64(firstReadBack); back <= maxReadBack && len(found) < maxWatchedMessages/2 && time.Now().Before(until); back *= 10 {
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

// readEnd returns the matching messages just before the given end position. back is the number of
// offsets to search.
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
		found = found[max(0, len(found)-maxWatchedMessages):]
		at = next
	}
	return found
}
