package storetest

import (
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// timeout is how long a test waits for something that must happen.
const timeout = 20 * time.Second

// neverExpires is the session expiry interval of a session that does not expire.
const neverExpires = 0xFFFFFFFF

// fixture holds the store of one test case and the events that the store has produced.
type fixture struct {
	*testing.T
	backend Backend
	clock   *Clock
	raw     Store            // the store as the backend opened it
	store   store.Store      // the raw store, restricted to the backend's prefix; nil while closed
	begin   []store.Position // queue positions at the start of the case; nil until known
	sink    *recorder
	changed chan string // filters passed to Events.GroupChanged
	lost    interval    // when the connections from before the last restart may have ended
}

// open opens the store, watches all topics, and records the messages that the sink receives.
func (f *fixture) open() {
	f.Helper()
	f.sink = &recorder{}
	f.openWith(f.sink.recordBatch)
}

// openWith is like open, with a custom sink.
func (f *fixture) openWith(sink func([]store.Record)) {
	f.Helper()
	s, err := f.backend.Open()
	if err != nil {
		f.Fatalf("open: %v", err)
	}
	f.raw, f.store = s, s
	if s.Clustered() != f.backend.Shared {
		f.Fatalf("Clustered is %v", s.Clustered())
	}
	if f.backend.Prefix != "" {
		f.store = &prefixed{Store: s, level: f.backend.Prefix + "/"}
	}
	f.changed = make(chan string, 100)
	f.store.Start(store.Events{Records: sink, GroupChanged: func(name string) {
		select {
		case f.changed <- name:
		default: // no test case fills the channel
		}
	}})
	at := f.watch("#")
	if f.begin == nil {
		f.begin = append([]store.Position{}, at...)
	}
}

func (f *fixture) close() {
	if f.store == nil {
		return
	}
	f.store.Unwatch("#")
	if err := f.store.Close(); err != nil {
		f.Errorf("close: %v", err)
	}
	f.store = nil
}

// append publishes m, waits for it, and returns its position.
func (f *fixture) append(m store.Message) store.Position {
	f.Helper()
	at, err := f.try(m)
	if err != nil {
		f.Fatalf("append to %q: %v", m.Topic, err)
	}
	return at
}

func (f *fixture) try(m store.Message) (store.Position, error) {
	f.Helper()
	w := newWaiter()
	f.store.Append(&m, w, 0)
	return w.wait(f.T)
}

// change writes c and waits for it.
func (f *fixture) change(c store.Change) {
	f.Helper()
	w := newWaiter()
	f.store.Change(&c, w, 0)
	if _, err := w.wait(f.T); err != nil {
		f.Fatalf("change of kind %d: %v", c.Kind, err)
	}
}

// watch watches filter and returns the starting positions.
func (f *fixture) watch(filter string) []store.Position {
	f.Helper()
	at, err := f.store.Watch(filter)
	if err != nil {
		f.Fatalf("watch %q: %v", filter, err)
	}
	return at
}

// end returns the current end of each queue. Later appends get these offsets or higher ones.
func (f *fixture) end() []store.Position {
	f.Helper()
	defer f.store.Unwatch("#")
	return f.watch("#")
}

// load returns the normalized session. It clears the fields that the backend cannot predict:
// SentUpTo of a connected session if there are many queues, and Created if the store is shared.
func (f *fixture) load(client string) *store.Session {
	f.Helper()
	s, err := f.store.Load(client)
	if err != nil {
		f.Fatalf("load %q: %v", client, err)
	}
	s = Normalize(s)
	if s != nil && s.Connected && f.backend.ManyQueues {
		s.SentUpTo = nil
	}
	if s != nil && f.backend.Shared {
		s.Created = 0
	}
	return s
}

// expectConsistent fails the test unless the check function returns nil. If the store has a single
// queue, the check must pass immediately. If it has many queues, the check must pass eventually.
func (f *fixture) expectConsistent(what string, check func() error) {
	f.Helper()
	if f.backend.ManyQueues {
		poll(f.T, what, check)
	} else if err := check(); err != nil {
		f.Fatalf("%s: %v", what, err)
	}
}

// orderKey returns a key such that messages with the same key are ordered. The key is the topic if
// the store has many queues, and a constant otherwise.
func (f *fixture) orderKey(topic string) string {
	if f.backend.ManyQueues {
		return topic
	}
	return ""
}

// beginning returns the position in q at which the test case started.
func (f *fixture) beginning(q store.Queue) store.Position {
	i := slices.IndexFunc(f.begin, func(p store.Position) bool { return p.Queue == q })
	if f.backend.Prefix == "" || i < 0 {
		return store.Position{Queue: q}
	}
	return f.begin[i]
}

// stamp returns the timestamp that a record would get now, in Unix milliseconds.
func (f *fixture) stamp() int64 {
	if f.backend.Now != nil {
		return f.backend.Now().UnixMilli()
	}
	return f.millis()
}

func (f *fixture) groups() []store.Group {
	f.Helper()
	g, err := f.store.Groups()
	if err != nil {
		f.Fatalf("groups: %v", err)
	}
	return NormalizeGroups(g)
}
