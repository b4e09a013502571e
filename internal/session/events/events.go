// Package events publishes a message whenever a client connects or disconnects.
//
// Each event is a QoS 1 message on the MQTT topic <topic>/<client ID> with a JSON payload (Body).
// It is stored like any other message, so MQTT clients can subscribe to it. On RocketMQ, it is a
// message in the topic <topic> with the tag CLIENT_EVENT and the client ID as its key, and the
// client ID selects the queue.
//
// Events do not delay their clients. They wait in a buffer of MaxWaiting bytes, and one goroutine
// appends them to the store in order, so the events of one client on one node stay in order. If the
// buffer is full or the store rejects an event, the event is dropped, counted and logged.
package events

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Tag is the RocketMQ tag of events, which consumers can filter by.
const Tag = "CLIENT_EVENT"

// Appender is the part of store.Store that a Log needs.
type Appender interface {
	Append(m *store.Message, done store.Completion, token uint64)
}

// Options configure a Log. All fields except MaxWaiting and LimitExpiry are required.
type Options struct {
	Store      Appender
	Topic      string // the first-level topic of events
	Node       string // identifies this node in events
	Log        *slog.Logger
	MaxWaiting int // size of the buffer in bytes [16 MiB]

	LimitExpiry func(*store.Message) // sets the expiry of an event before it is stored
}

// Stats are the counters of a Log.
type Stats struct {
	Stored atomic.Int64
	Full   atomic.Int64 // events dropped because the buffer was full
	// events dropped because the store rejected them or the node shut down first
	Refused atomic.Int64
}

// Log buffers events and appends them to the store.
type Log struct {
	opts  Options
	stats Stats
	log   *throttle.Logger

	mu      sync.Mutex
	waiting []event       // in order
	bytes   int           // total size of the waiting events
	idle    chan struct{} // closed when the sending goroutine exits; nil if it is not running
	closed  bool          // no more events are accepted
}

// event is a buffered event.
type event struct {
	level  string // the second topic level, which identifies the client
	body   []byte
	stored chan struct{} // session.Event.Stored
	then   func()        // session.Event.Then
}

// finish wakes the goroutine that waits for the event, if there is one.
func (e *event) finish() {
	if e.stored != nil {
		close(e.stored)
	}
}

// awaited is the store.Completion for an event that a goroutine is waiting for.
type awaited struct {
	log    *Log
	stored chan struct{}
}

// Appended implements store.Completion.
func (a awaited) Appended(token uint64, at store.Position, err error) {
	a.log.Appended(token, at, err)
	close(a.stored)
}

// overhead is the memory that an event uses in addition to its level and body.
const overhead = 64

func (e *event) size() int { return len(e.level) + len(e.body) + overhead }

// New returns a Log that is ready to use.
func New(o Options) *Log {
	if o.MaxWaiting <= 0 {
		o.MaxWaiting = 16 << 20
	}
	return &Log{opts: o, log: throttle.New(o.Log, 10*time.Second, time.Now)}
}

// Stats returns the Log's live counters.
func (l *Log) Stats() *Stats { return &l.stats }

// Add queues an event. It blocks only in e.Then, and keeps no reference to e.
func (l *Log) Add(e *session.Event) {
	ev := event{level: level(e.Client), body: body(e, l.opts.Node), stored: e.Stored, then: e.Then}
	if !l.put(ev) {
		ev.finish()
		l.stats.Full.Add(1)
		l.log.Warn("dropped a client event because the store is not keeping up", "client", e.Client)
		if ev.then != nil {
			ev.then()
		}
	}
}

// put adds ev to the buffer, and returns false if the buffer is full. After Close, it drops the
// event and counts it as refused.
func (l *Log) put(ev event) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.closed:
		l.stats.Refused.Add(1)
		ev.finish()
		return true
	case l.bytes+ev.size() > l.opts.MaxWaiting:
		return false
	}
	l.waiting = append(l.waiting, ev)
	l.bytes += ev.size()
	if l.idle == nil {
		l.idle = make(chan struct{})
		go l.send()
	}
	return true
}

// send appends events to the store until the buffer is empty. Close and Wait both wait for it to
// return.
func (l *Log) send() {
	for {
		ev, ok := l.next()
		if !ok {
			return
		}
		var done store.Completion = l
		if ev.stored != nil {
			done = awaited{l, ev.stored}
		}
		m := &store.Message{Topic: l.opts.Topic + "/" + ev.level, Payload: ev.body, QoS: 1, Tag: Tag, Key: ev.level}
		if l.opts.LimitExpiry != nil {
			l.opts.LimitExpiry(m)
		}
		l.opts.Store.Append(m, done, 0)
		if ev.then != nil {
			ev.then()
		}
	}
}

// next removes the oldest event from the buffer. If there is none, it marks the Log as idle, and
// the calling goroutine must exit.
func (l *Log) next() (ev event, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting) == 0 {
		l.waiting = nil
		close(l.idle)
		l.idle = nil
		return event{}, false
	}
	ev = l.waiting[0]
	l.waiting[0] = event{} // let the garbage collector free the event once it is stored
	l.waiting = l.waiting[1:]
	l.bytes -= ev.size()
	return ev, true
}

// Appended implements store.Completion.
func (l *Log) Appended(_ uint64, _ store.Position, err error) {
	if err == nil || errors.Is(err, store.ErrNotDurable) {
		l.stats.Stored.Add(1)
		return
	}
	l.stats.Refused.Add(1)
	l.log.Warn("failed to store a client event; dropping it", "err", err)
}

// Close stops accepting events and waits until the buffered ones have been passed to the store. If
// ctx is done first, it drops the rest. Call Close before closing the store, and Wait afterwards.
func (l *Log) Close(ctx context.Context) error {
	l.mu.Lock()
	l.closed = true
	idle := l.idle
	l.mu.Unlock()
	if idle == nil {
		return nil
	}
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
	}
	l.mu.Lock()
	lost := len(l.waiting)
	for i := range l.waiting {
		l.waiting[i].finish()
	}
	l.waiting, l.bytes = nil, 0
	l.mu.Unlock()
	l.stats.Refused.Add(int64(lost))
	return fmt.Errorf("%d client events were not stored: %w", lost, ctx.Err())
}

// Wait blocks until the sending goroutine has exited. Once Close has been called, the goroutine
// exits no later than when the store is closed.
func (l *Log) Wait() {
	l.mu.Lock()
	idle := l.idle
	l.mu.Unlock()
	if idle != nil {
		<-idle
	}
}
