package session

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// wrapping adds a layer to the store. It must follow the options that replace broker.wrap.
func wrapping(layer func(store.Store) store.Store) func(*broker) {
	return func(b *broker) {
		inner := b.wrap
		b.wrap = func(s store.Store) store.Store {
			if inner != nil {
				s = inner(s)
			}
			return layer(s)
		}
	}
}

// stalls is a store in which a test can delay reads, live delivery and the results of Send2.
type stalls struct {
	store.Store
	t    testing.TB
	gets atomic.Int64 // calls to Get

	mu    sync.Mutex
	gates map[string]chan struct{} // by the name of the method
	// While lagging is set, the records for the router are kept in unrouted.
	lagging  bool
	unrouted []store.Record
	route    func([]store.Record)
	// See keepSend2.
	send2     chan func(error)
	send2Left int
}

func withStalls(t testing.TB) (*stalls, func(*broker)) {
	s := &stalls{t: t, gates: map[string]chan struct{}{}}
	return s, wrapping(func(inner store.Store) store.Store {
		s.Store = inner
		return s
	})
}

// stall blocks the calls of a method until resume is called.
func (s *stalls) stall(method string) (resume func()) {
	gate := make(chan struct{})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gates[method] = gate
	return func() {
		close(gate)
		testutil.Settle(s.t)
	}
}

func (s *stalls) pass(method string) {
	s.mu.Lock()
	gate := s.gates[method]
	s.mu.Unlock()
	if gate != nil {
		testutil.Hold(s.t, gate)
	}
}

// Read implements store.Store.
func (s *stalls) Read(from store.Position, q *store.Query, limit int) ([]store.Record, int64, int64, error) {
	s.pass("Read")
	return s.Store.Read(from, q, limit)
}

// Get implements store.Store.
func (s *stalls) Get(at store.Position) (store.Record, error) {
	s.gets.Add(1)
	s.pass("Get")
	return s.Store.Get(at)
}

// FindRetained implements store.Store.
func (s *stalls) FindRetained(filter, after string, at []store.Position, limit int) ([]store.Record, string, error) {
	s.pass("FindRetained")
	return s.Store.FindRetained(filter, after, at, limit)
}

// lag keeps new messages from the router until catchUp is called. Reads find them meanwhile.
func (s *stalls) lag() (catchUp func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lagging = true
	return func() {
		s.mu.Lock()
		unrouted := s.unrouted
		s.lagging, s.unrouted = false, nil
		s.mu.Unlock()
		for i := range unrouted {
			s.route(unrouted[i : i+1])
		}
		testutil.Settle(s.t)
	}
}

// Start implements store.Store.
func (s *stalls) Start(e store.Events) {
	route := e.Records
	s.route = route
	e.Records = func(batch []store.Record) {
		s.mu.Lock()
		lagging := s.lagging
		for i := 0; lagging && i < len(batch); i++ {
			s.unrouted = append(s.unrouted, batch[i].Clone())
		}
		s.mu.Unlock()
		if !lagging {
			route(batch)
		}
	}
	s.Store.Start(e)
}

// keepSend2 leaves the next n Send2 changes pending, without blocking their sessions. Each call of
// finish stores the oldest of them, or rejects it if err is not nil.
func (s *stalls) keepSend2(n int) (finish func(err error)) {
	pending := make(chan func(error), n)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.send2, s.send2Left = pending, n
	return func(err error) {
		testutil.Receive(s.t, pending)(err)
		testutil.Settle(s.t)
	}
}

// Change implements store.Store.
func (s *stalls) Change(c *store.Change, done store.Completion, token uint64) {
	s.mu.Lock()
	pending, keeps := s.send2, c.Kind == store.Send2 && s.send2Left > 0
	if keeps {
		s.send2Left--
	}
	s.mu.Unlock()
	if !keeps {
		s.Store.Change(c, done, token)
		return
	}
	pending <- func(err error) {
		if err != nil {
			done.Appended(token, noPosition, err)
		} else {
			s.Store.Change(c, done, token)
		}
	}
}

// resumeFull resumes a session on a connection that is full from the start.
func (b *broker) resumeFull(id string) *client {
	b.t.Helper()
	cl := b.dial(mqtt.V5)
	cl.full.Store(true)
	cl.packet(&mqtt.Connect{Version: mqtt.V5, ClientID: []byte(id), ReceiveMaximum: 65535, SessionExpiry: 3600})
	cl.next(mqtt.CONNACK, &mqtt.Connack{})
	return cl
}

// makeRoom ends the state in which the connection is full.
func (cl *client) makeRoom() {
	cl.full.Store(false)
	cl.c.Drained()
	testutil.Settle(cl.t)
}

func receiveMaximum(n uint16) func(*mqtt.Connect) {
	return func(p *mqtt.Connect) { p.ReceiveMaximum = n }
}

func expiresInAMinute(p *mqtt.Publish) { p.HasMessageExpiry, p.MessageExpiry = true, 60 }

// wantDropped checks how many messages have been dropped for a reason.
func (b *broker) wantDropped(why drop.Reason, want int64) {
	b.t.Helper()
	testutil.Settle(b.t)
	if got := b.m.stats.Dropped.Count(why); got != want {
		b.t.Errorf("%d drops were counted as %v, want %d", got, why, want)
	}
}

// importBacklog gives an offline session an imported backlog of QoS 1 messages on t/imported. Their
// carriers refer to shared bodies, which the session has to fetch with Get.
func (b *broker) importBacklog(id string, payloads ...string) {
	b.t.Helper()
	name, how := carrier.Topic("run", 1), carrier.Delivery{QoS: 1}
	from := b.end(name)
	for _, payload := range payloads {
		m := carrier.Wrap(carrier.BodiesOf(name), how, &store.Message{Topic: "t/imported", Payload: []byte(payload)})
		body, err := store.Await(func(done store.Completion) { b.store.Append(m, done, 0) })
		testutil.Must(b.t, err)
		b.appendToLog(carrier.Refer(name, how, body))
	}
	backlog := store.Imported{Topic: name, Queue: from.Queue, From: from.Offset, To: b.end(name).Offset}
	testutil.Must(b.t, AddImported(b.t.Context(), b.m.opts.Store, b.m.opts.Now, b.stored(id), backlog))
}
