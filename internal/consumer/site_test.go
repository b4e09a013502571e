package consumer_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// site runs consumers on the fake clock, with real sessions and a real store.
type site struct {
	t        *testing.T
	disk     vfs.FS
	budget   int64
	pressure memory.Pressure
	store    *local.Store
	sessions *session.Manager
	set      *consumer.Set
}

func simulate(t *testing.T, name string, test func(*testing.T, *site)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			s := &site{t: t, disk: local.NewMemoryFS(16 << 20)}
			defer s.stop()
			test(t, s)
		})
	})
}

// start starts or restarts the site.
func (s *site) start(specs ...consumer.Spec) {
	s.stop()
	log := slog.New(slog.NewTextHandler(s.t.Output(), nil))
	var err error
	s.store, err = local.Open(local.Options{Dir: "data", FS: s.disk, DiskReserve: 4 << 20, Logger: log})
	testutil.Must(s.t, err)
	s.sessions, err = session.New(session.Options{
		Store: s.store, Router: router.New(), Log: log, NoAuth: true, Memory: &s.pressure, Limits: session.Limits{ConsumerBytes: s.budget},
	})
	testutil.Must(s.t, err)
	s.set = consumer.Start(s.t.Context(), consumer.Options{Sessions: s.sessions, Store: s.store, Log: log}, specs)
	testutil.Settle(s.t)
}

func (s *site) reload(specs ...consumer.Spec) {
	s.set.Reload(s.t.Context(), specs)
	testutil.Settle(s.t)
}

func (s *site) stop() {
	if s.store != nil {
		s.set.Stop(context.Background())
		testutil.Must(s.t, s.sessions.Close(context.Background()))
		testutil.Must(s.t, s.store.Close())
		s.store = nil
	}
}

// tryPublish publishes until a message is refused. It returns the texts of the others.
func (s *site) tryPublish(name, label string, count, size int) (texts []string) {
	defer testutil.Settle(s.t)
	for i := range count {
		text := fmt.Sprint(name, ":", label, i)
		payload := append([]byte(text), make([]byte, size)...)
		if _, fault := s.sessions.Publish(&store.Message{Topic: name, QoS: 1, Payload: payload}); fault != nil {
			break
		}
		texts = append(texts, text)
	}
	return texts
}

func (s *site) publish(name, label string, count, size int) []string {
	s.t.Helper()
	texts := s.tryPublish(name, label, count, size)
	if len(texts) < count {
		s.t.Fatalf("only %d of %d messages were accepted", len(texts), count)
	}
	return texts
}

func (s *site) hasProblem(name string) bool {
	testutil.Settle(s.t)
	return slices.ContainsFunc(s.set.Problems(), func(p health.Problem) bool { return p.Name == name })
}

// expect makes the receiver work, and checks all that it gets.
func (s *site) expect(r *receiver, want ...[]string) {
	s.t.Helper()
	if got, all := r.drain(), slices.Concat(want...); !slices.Equal(got, all) {
		s.t.Fatalf("got %d messages, want %d:\n%.600s\n%.600s", len(got), len(all), fmt.Sprint(got), fmt.Sprint(all))
	}
}

// receiver is a sink that is down until it is told how to answer.
type receiver struct {
	mu       sync.Mutex
	answer   func([]*consumer.Message) error
	got      []string
	failures int
}

func accept([]*consumer.Message) error { return nil }

func (r *receiver) set(answer func([]*consumer.Message) error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.answer = answer
}

func (r *receiver) take() (got []string, failures int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	got, r.got = r.got, nil
	return got, r.failures
}

func (r *receiver) drain() []string {
	synctest.Wait() // a call that has already started gets the old answer, however late it runs
	r.set(accept)
	time.Sleep(40 * time.Second)
	got, _ := r.take()
	return got
}

// Deliver implements consumer.Sink.
func (r *receiver) Deliver(_ context.Context, batch []*consumer.Message) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.answer == nil {
		return errors.New("down")
	}
	if err := r.answer(batch); err != nil {
		r.failures++
		return err
	}
	for _, m := range batch {
		text, _, _ := bytes.Cut(m.Payload, []byte{0})
		r.got = append(r.got, string(text))
	}
	return nil
}

// hook is the spec of a consumer with one lane.
type hook struct {
	to      *receiver
	name    string
	filters map[string]byte
	window  int
}

func (r *receiver) hook(name string, filters ...string) *hook {
	h := &hook{r, name, map[string]byte{}, 8}
	for _, f := range filters {
		h.filters[f] = 1
	}
	return h
}

// Describe implements consumer.Spec.
func (h *hook) Describe() consumer.Description {
	return consumer.Description{FirstState: consumer.Idle, ConsumerOptions: session.ConsumerOptions{
		Name: store.WebhookPrefix + h.name, Filters: h.filters, Window: h.window, Expiry: math.MaxUint32,
	}}
}

// Serve implements consumer.Spec.
func (h *hook) Serve(ctx context.Context, a *consumer.Attachment) error {
	return a.Pump(ctx, h.to, consumer.PumpOptions{Lanes: 1, BatchSize: h.window, DropRejected: true})
}
