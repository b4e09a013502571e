package consumer_test

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// slowStore makes a consumer take a second to get its session.
type slowStore struct{ consumer.Store }

func (s slowStore) Load(client string) (*store.Session, error) {
	time.Sleep(time.Second)
	return s.Store.Load(client)
}

// remote is a hook with a connection, like a bridge, which takes a while to close.
type remote struct {
	*hook
	note func(event string)
}

// Serve implements consumer.Spec.
func (r *remote) Serve(ctx context.Context, a *consumer.Attachment) error {
	r.note("connected")
	err := r.hook.Serve(ctx, a)
	r.note("stopped")
	time.Sleep(2 * time.Second)
	r.note("disconnected")
	return err
}

// The successor of a consumer may use the same client ID at the remote broker, so the two must not
// be connected at once. Still, no message may fall between them.
func TestSuccessorTakesOverWithoutOverlapOrGap(t *testing.T) {
	for change, k := range map[string]struct {
		name    string
		others  []consumer.Spec // configured beside the predecessor
		changed []string
	}{
		"rename": {"other", nil, []string{"webhook/app", "webhook/other"}},
		"edit":   {"app", nil, []string{"webhook/app"}},
		"merge":  {"other", []consumer.Spec{new(receiver).hook("other", "a")}, []string{"webhook/app", "webhook/other"}},
	} {
		simulate(t, change, func(t *testing.T, s *site) {
			var mu sync.Mutex
			var events []string
			note := func(event string) {
				mu.Lock()
				defer mu.Unlock()
				events = append(events, event)
			}
			old := &remote{new(receiver).hook("app", "a"), func(event string) {
				note("old " + event)
				if event != "stopped" {
					return
				}
				if _, fault := s.sessions.Publish(&store.Message{Topic: "a", QoS: 1, Payload: []byte("between")}); fault != nil {
					t.Error(fault)
				}
			}}
			r := new(receiver)
			successor := &remote{r.hook(k.name, "a", "b"), func(event string) { note("new " + event) }}

			s.start()
			s.set.Stop(t.Context())
			o := consumer.Options{Sessions: s.sessions, Store: slowStore{s.store}, Log: slog.New(slog.DiscardHandler)}
			s.set = consumer.Start(t.Context(), o, append([]consumer.Spec{old}, k.others...))
			testutil.Settle(t)
			if changed := s.set.Reload(t.Context(), []consumer.Spec{successor}); !slices.Equal(changed, k.changed) {
				t.Errorf("Reload has changed %q, want %q", changed, k.changed)
			}

			// The new filter applies as soon as Reload has returned.
			s.expect(r, []string{"between"}, s.publish("b", "", 1, 0))
			mu.Lock()
			defer mu.Unlock()
			if want := []string{"old connected", "old stopped", "old disconnected", "new connected"}; !slices.Equal(events, want) {
				t.Errorf("got %q, want %q", events, want)
			}
		})
	}
}
