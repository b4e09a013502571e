package bridge_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// site runs the bridge up on the fake clock, with real sessions and a real store. Its addresses a
// and b lead to imitations.
type site struct {
	t            *testing.T
	a, b         *imitation
	disk         vfs.FS
	store        *local.Store
	commitDelay  time.Duration
	logBytes     int64        // the limit on the size of the log, or 0
	memory       int64        // session.Limits.ConsumerBytes
	restored     bool         // the next start is the first after a restore
	negotiates   bool         // the bridge up has no protocolVersion, instead of 3.1.1
	unreadable   atomic.Bool  // reading the log fails
	failingTopic atomic.Value // a string; Get fails for the messages of this topic
	sessions     *session.Manager
	bridges      *consumer.Set

	mu    sync.Mutex
	heard []string // the payloads that a local subscriber would get
}

type faultyStore struct {
	*local.Store
	unreadable   *atomic.Bool
	failingTopic *atomic.Value
}

// Get implements store.Log.
func (f faultyStore) Get(at store.Position) (store.Record, error) {
	rec, err := f.Store.Get(at)
	if f.unreadable.Load() || f.failingTopic.Load() == rec.Topic {
		return store.Record{}, store.ErrUnavailable
	}
	return rec, err
}

// Read implements store.Log.
func (f faultyStore) Read(from store.Position, q *store.Query, maxBytes int) ([]store.Record, int64, int64, error) {
	if f.unreadable.Load() {
		return nil, from.Offset, 0, store.ErrUnavailable
	}
	return f.Store.Read(from, q, maxBytes)
}

func simulate(t *testing.T, name string, test func(*testing.T, *site)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			s := &site{t: t, a: new(imitation), b: new(imitation), disk: vfs.NewMem()}
			defer func() {
				s.stop()
				s.a.cut(true)
				s.b.cut(true)
				time.Sleep(time.Hour) // the links empty their buffers
			}()
			test(t, s)
		})
	})
}

// configure returns the bridges. A setting without a dot in its key belongs to the bridge up.
func (s *site) configure(settings ...string) []consumer.Spec {
	set := []string{"bridge.up.address=a", "bridge.up.clientId=edge"}
	if !s.negotiates {
		set = append(set, "bridge.up.protocolVersion=3.1.1")
	}
	for _, one := range settings {
		if !strings.HasPrefix(one, "bridge.") {
			one = "bridge.up." + one
		}
		set = append(set, one)
	}
	cfg, _, err := config.Load(config.Options{Set: set})
	testutil.Must(s.t, err)
	return cfg.Consumers()
}

// start starts or restarts the site.
func (s *site) start(settings ...string) {
	s.stop()
	log := slog.New(slog.NewTextHandler(s.t.Output(), nil))
	var err error
	s.store, err = local.Open(local.Options{
		Dir: "data", FS: s.disk, DiskReserve: -1, RetentionTime: -1, CommitDelay: s.commitDelay, Logger: slog.New(slog.DiscardHandler),
		RetentionBytes: s.logBytes,
	})
	testutil.Must(s.t, err)
	routes := router.New()
	routes.Add(&router.Subscription{Filter: "#", Target: s})
	s.sessions, err = session.New(session.Options{
		Store: faultyStore{s.store, &s.unreadable, &s.failingTopic}, Router: routes, Log: log, NoAuth: true,
		Capabilities: session.Capabilities{Retain: true, Will: true}, Limits: session.Limits{ConsumerBytes: s.memory},
	})
	testutil.Must(s.t, err)
	if s.restored {
		s.restored = false
		testutil.Must(s.t, s.sessions.MarkBridge(s.t.Context(), "$bridge/up", store.RolledBackFact))
	}
	s.bridges = consumer.Start(s.t.Context(), consumer.Options{
		Sessions: s.sessions, Store: s.store, MaxPacket: 8 << 20, Log: log,
		Dial: func(ctx context.Context, _, addr string) (net.Conn, error) {
			return map[string]*imitation{"a:1883": s.a, "b:1883": s.b}[addr].dial(ctx)
		},
	}, s.configure(settings...))
	testutil.Settle(s.t)
}

func (s *site) stop() {
	if s.store != nil {
		s.bridges.Stop(context.Background())
		testutil.Must(s.t, s.sessions.Close(context.Background()))
		testutil.Must(s.t, s.store.Close())
		s.store = nil
	}
}

// Deliver implements router.Target.
func (s *site) Deliver(rec *store.Record, _ []*router.Subscription) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heard = append(s.heard, string(rec.Payload[:min(len(rec.Payload), 20)]))
}

func (s *site) expectHeard(want ...string) {
	s.t.Helper()
	testutil.Settle(s.t)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.heard, want) {
		s.t.Fatalf("a local subscriber got %q, want %q", s.heard, want)
	}
	s.heard = nil
}

func (s *site) publish(name string, qos byte, payloads ...string) {
	for _, payload := range payloads {
		s.store.Append(&store.Message{Topic: name, QoS: qos, Payload: []byte(payload)}, nil, 0)
	}
	testutil.Settle(s.t)
}

func (s *site) retain(name string, qos byte, payload string) {
	s.store.Append(&store.Message{Topic: name, QoS: qos, Payload: []byte(payload), Retain: true}, nil, 0)
	testutil.Settle(s.t)
}

func numbers(from, to int) (all []string) {
	for i := from; i < to; i++ {
		all = append(all, strconv.Itoa(i))
	}
	return all
}

func (s *site) status() consumer.Status {
	testutil.Settle(s.t)
	return s.bridges.Status()[0]
}

// within lets time pass until ok is true, and returns how long that took.
func (s *site) within(limit time.Duration, what string, ok func() bool) time.Duration {
	s.t.Helper()
	began := time.Now()
	for synctest.Wait(); !ok(); synctest.Wait() {
		if time.Since(began) > limit {
			s.t.Fatalf("not within %v: %s; the imitations have %d and %d messages; %s", limit, what, s.a.distinct(), s.b.distinct(),
				fmt.Sprintf("%+v", s.status()))
		}
		time.Sleep(max(limit/200, 10*time.Millisecond))
	}
	return time.Since(began)
}

func (s *site) awaitAddress(address string) {
	s.t.Helper()
	s.within(time.Minute, "the bridge uses "+address, func() bool {
		return s.status().State == consumer.Connected && s.status().Address == address+":1883"
	})
	time.Sleep(3 * time.Second)
}

func (s *site) expectReceived(b *imitation, want ...string) {
	s.t.Helper()
	testutil.Settle(s.t)
	if got := b.received(); !slices.Equal(got, want) {
		s.t.Fatalf("the remote broker got %q, want %q", got, want)
	}
}

// expectRequests checks the subscriptions that the imitation a has seen since the last call.
func (s *site) expectRequests(want string) {
	s.t.Helper()
	var got string
	s.a.do(func() { got, s.a.requests = strings.Join(s.a.requests, ", "), nil })
	if got != want {
		s.t.Errorf("the remote broker got %q, want %q", got, want)
	}
}
