package admin

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	maxWatches         = 16               // one more ends the watch that was viewed least recently
	maxWatchedMessages = 100              // messages that a watch keeps
	watchedPerSecond   = 200              // messages kept per second; the rest are only counted
	watchIdle          = 30 * time.Second // a watch ends this long after its last request
	// A watch keeps whole copies of messages that are not in the log, so that they can be
	// downloaded. This limits both the total size of the copies and the bytes copied per second.
	// The limit is lower if the watches would otherwise exceed Options.WatchBytes.
	maxWatchedBytes = 4 << 20
)

// Watched holds the recent messages whose topics match a filter.
type Watched struct {
	Messages   []Seen `json:"messages" doc:"Up to 100 messages, newest first."`
	Count      int64  `json:"count" doc:"The number of messages since the first request for this filter."`
	Skipped    int64  `json:"skipped" doc:"How many of the counted messages were never listed, because more than 200 arrived in one second."`
	Older      string `json:"older,omitempty" doc:"Pass this as before to GET /messages/history to get older messages. Absent if the log has none."`
	Incomplete bool   `json:"incomplete,omitempty" doc:"True if the search of the log ran out of time, or part of the log was unavailable."`
}

// watches holds the active watches, keyed by filter.
type watches struct {
	mu     sync.Mutex
	all    map[string]*watch
	closed bool
	serial atomic.Int64 // numbers the messages that are not in the log
}

// watch is a subscription without a client. It keeps the most recent messages, and never slows down
// delivery.
type watch struct {
	sub    router.Subscription
	clock  *store.Clock
	serial *atomic.Int64
	// timer ends the watch when it is idle. It is nil until the watch has started. Both timer and
	// viewed are guarded by watches.mu.
	timer   *time.Timer
	viewed  time.Time
	started chan struct{} // closed once the watch has started or failed; a failure is in err
	err     error

	mu             sync.Mutex
	messages       []watched        // oldest first
	older          []store.Position // the cursor for the logged messages before those
	incomplete     bool
	count, skipped int64
	maxBytes       int   // see maxWatchedBytes
	wholeBytes     int   // total size of the whole copies in messages
	second         int64 // the current second, in Unix time
	inSecond       int   // messages received in that second
	copiedInSecond int   // bytes of whole copies made in that second
}

// watched is a message in a watch.
type watched struct {
	logged
	serial int64
	whole  *store.Record // nil if the message is in the log, or if there was no room for it
}

// Deliver implements router.Target.
func (w *watch) Deliver(rec *store.Record, _ []*router.Subscription) {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.sub.Wants(rec.Position) || rec.IsEarly() { // the watch gets it from the log instead
		return
	}
	w.count++
	if now.Unix() != w.second {
		w.second, w.inSecond, w.copiedInSecond = now.Unix(), 0, 0
	}
	w.inSecond++
	if w.inSecond > watchedPerSecond {
		w.skipped++
		return
	}
	w.appendLocked(rec, now)
}

// appendLocked adds the newest message. arrived is its time if the store has not given it one.
func (w *watch) appendLocked(rec *store.Record, arrived time.Time) {
	m := watched{logged: logged{at: rec.Position, seen: seenOf(w.clock, rec, "", maxShownPayload)}}
	if m.seen.Time == nil {
		m.seen.Time = new(arrived.Truncate(time.Millisecond))
	}
	size := len(rec.Payload) + len(rec.Forward)
	if rec.Offset >= 0 {
		m.seen.ID = logID(rec.Position)
	} else if w.copiedInSecond+size <= w.maxBytes {
		whole := *rec
		whole.Topic, whole.Payload, whole.Forward = strings.Clone(rec.Topic), bytes.Clone(rec.Payload), bytes.Clone(rec.Forward)
		whole.Publisher = store.Publisher{Client: m.seen.Client, User: m.seen.User}
		m.whole, m.serial = &whole, w.serial.Add(1)
		m.seen.ID = fmt.Sprintf(liveIDFormat, m.serial)
		w.copiedInSecond, w.wholeBytes = w.copiedInSecond+size, w.wholeBytes+size
	}
	w.messages = append(w.messages, m)
	w.trimLocked()
}

// trimLocked drops the oldest messages and whole copies until the watch is within its limits.
func (w *watch) trimLocked() {
	surplus := max(0, len(w.messages)-maxWatchedMessages)
	for i := 0; i < surplus || w.wholeBytes > w.maxBytes; i++ {
		m := &w.messages[i]
		if m.whole != nil {
			w.wholeBytes -= len(m.whole.Payload) + len(m.whole.Forward)
			m.whole, m.seen.ID = nil, ""
		}
		if i < surplus {
			leaveForNextPage(w.older, m.at)
		}
	}
	w.messages = slices.Delete(w.messages, 0, surplus)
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
	out := Watched{Messages: []Seen{}, Count: w.count, Skipped: w.skipped, Older: encodeCursor(w.older), Incomplete: w.incomplete}
	for _, m := range slices.Backward(w.messages) {
		out.Messages = append(out.Messages, m.seen)
	}
	return out, nil
}

// watch returns the watch for a filter, and starts one if necessary. It holds no lock while it
// calls the store.
func (a *Admin) watch(filter string) (*watch, error) {
	ws := &a.watches
	ws.mu.Lock()
	if w := ws.all[filter]; w != nil {
		w.viewed = time.Now()
		if w.timer != nil {
			w.timer.Reset(watchIdle)
		}
		ws.mu.Unlock()
		<-w.started
		return w, w.err
	}
	if ws.closed || (len(ws.all) >= maxWatches && !a.endStalestWatchLocked()) {
		ws.mu.Unlock()
		return nil, &Error{Kind: Unavailable, Title: "too many filters are being watched", Hint: "try again in a moment"}
	}
	if ws.all == nil {
		ws.all = map[string]*watch{}
	}
	w := &watch{started: make(chan struct{}), clock: a.clock(), serial: &ws.serial, viewed: time.Now()}
	w.sub.Target, w.sub.Filter = w, filter
	ws.all[filter] = w
	a.divideWatchBytesLocked()
	ws.mu.Unlock()
	defer close(w.started)
	w.err = a.startWatch(w)
	return w, w.err
}

// divideWatchBytesLocked gives each watch an equal part of the memory for whole copies.
func (a *Admin) divideWatchBytesLocked() {
	total := int(cmp.Or(a.opts.WatchBytes, maxWatches*maxWatchedBytes))
	for _, w := range a.watches.all {
		w.mu.Lock()
		w.maxBytes = min(total/len(a.watches.all), maxWatchedBytes)
		w.trimLocked()
		w.mu.Unlock()
	}
}

// endStalestWatchLocked makes room for a watch. It fails if all watches are still starting.
func (a *Admin) endStalestWatchLocked() bool {
	var stalest *watch
	for _, w := range a.watches.all {
		if w.timer != nil && (stalest == nil || w.viewed.Before(stalest.viewed)) {
			stalest = w
		}
	}
	if stalest != nil {
		a.unwatchLocked(stalest)
	}
	return stalest != nil
}

// startWatch subscribes w to new messages, and loads older ones from the log.
func (a *Admin) startWatch(w *watch) error {
	ws := &a.watches
	err := store.CheckTopic(a.opts.Store, w.sub.Filter)
	if err == nil {
		_, err = a.opts.Store.Watch(w.sub.Filter)
	}
	if err == nil {
		a.addLastValue(w)
		w.prepend(a.searchLog(w.sub.Filter, a.route(w), maxWatchedMessages))
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	switch {
	case err != nil:
		delete(ws.all, w.sub.Filter)
		a.divideWatchBytesLocked()
		return storeError(err)
	case ws.closed:
		return storeError(store.ErrClosed)
	}
	w.timer = time.AfterFunc(watchIdle, func() {
		ws.mu.Lock()
		defer ws.mu.Unlock()
		a.unwatchLocked(w)
	})
	return nil
}

// addLastValue starts the watch of a single topic with the topic's last message, if that message is
// not in the log.
func (a *Admin) addLastValue(w *watch) {
	t := a.opts.Topics.Get(w.sub.Filter)
	if t == nil || t.QoS > 0 || ((!a.cluster.IsStandalone() || a.opts.Queued.Has(t.Name)) && !strings.HasPrefix(t.Name, "$SYS/")) {
		return
	}
	rec := store.Record{Position: store.Position{Offset: -1}, Topic: t.Name, Payload: t.Value, Retain: t.Retain}
	if t.Retain { // the store has the whole payload and the properties
		if stored, err := a.findRecord(t.Name, RetainedID); err == nil && stored.QoS == 0 {
			rec = stored
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(rec.Payload) < t.Size {
		w.messages = append(w.messages, watched{logged: logged{at: rec.Position, seen: infoOf(t).Last}})
		return
	}
	w.appendLocked(&rec, t.Time)
}

// route adds w to the router, and returns the positions at which live delivery starts. Earlier
// messages are read from the log, so no message is duplicated or missed.
func (a *Admin) route(w *watch) []store.Position {
	w.mu.Lock()
	defer w.mu.Unlock()
	a.opts.Router.Add(&w.sub)
	for _, queue := range a.opts.Store.Queues(w.sub.Filter) {
		w.sub.Start = append(w.sub.Start, store.Position{Queue: queue, Offset: a.opts.Store.Next(queue)})
		w.older = append(w.older, store.Position{Queue: queue})
	}
	return w.sub.Start
}

// prepend inserts the result of searchLog before the messages that were delivered in the meantime.
func (w *watch) prepend(found []logged, older []store.Position, incomplete bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := make([]watched, len(found))
	for i := range found {
		all[i].logged = found[i]
	}
	for i := range older {
		w.older[i].Offset = max(w.older[i].Offset, older[i].Offset)
	}
	w.messages, w.incomplete = append(all, w.messages...), incomplete
	w.trimLocked()
}

func (a *Admin) unwatchLocked(w *watch) {
	if a.watches.all[w.sub.Filter] != w {
		return
	}
	w.timer.Stop()
	delete(a.watches.all, w.sub.Filter)
	a.divideWatchBytesLocked()
	a.opts.Router.Remove(&w.sub)
	a.opts.Store.Unwatch(w.sub.Filter)
}

// find returns the whole copy of a message that is not in the log.
func (ws *watches) find(serial int64) (rec store.Record, found bool) {
	ws.mu.Lock()
	all := slices.Collect(maps.Values(ws.all))
	ws.mu.Unlock()
	for _, w := range all {
		w.mu.Lock()
		if i := slices.IndexFunc(w.messages, func(m watched) bool { return m.whole != nil && m.serial == serial }); i >= 0 {
			rec, found = *w.messages[i].whole, true
		}
		w.mu.Unlock()
	}
	return rec, found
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
