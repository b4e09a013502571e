package will

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// flakyStore holds one due will for each client, and refuses to store them while it is down.
type flakyStore struct {
	store.Store

	mu       sync.Mutex
	due      map[string]bool
	down     bool
	except   string // a client whose will is stored even then
	attempts int
}

func (s *flakyStore) PendingWills(_ time.Time, from string, limit int) (list []store.PendingWill, next string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, client := range slices.Sorted(maps.Keys(s.due)) {
		if len(list) == limit {
			return list, client, nil
		}
		if client >= from {
			list = append(list, store.PendingWill{Client: client, Will: &store.Will{}})
		}
	}
	return list, "", nil
}

func (s *flakyStore) EarlierWills(client string) ([]store.PendingWill, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.due[client] {
		return nil, nil
	}
	return []store.PendingWill{{Client: client, Will: &store.Will{}}}, nil
}

func newFlakyPublisher(clients int, latency time.Duration) (*Publisher, *flakyStore) {
	s := &flakyStore{due: map[string]bool{}}
	for i := range clients {
		s.due[fmt.Sprint(i)] = true
	}
	return NewPublisher(Options{
		Store: s, Log: throttle.New(slog.New(slog.DiscardHandler), time.Minute, time.Now), Now: time.Now,
		Allowed:          func(string, string, *store.Will) bool { return true },
		ApplyRetainQuota: func(*store.Message) error { return nil },
		Append: func(m *store.Message, _ bool) error {
			<-time.After(latency)
			s.mu.Lock()
			defer s.mu.Unlock()
			s.attempts++
			if s.down && m.Client != s.except {
				return store.ErrUnavailable
			}
			delete(s.due, m.Client)
			return nil
		},
	}), s
}

// A sweep ends although the store refuses every will, and the next sweep publishes them all.
func TestRefusedWillsAreRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, s := newFlakyPublisher(2*maxListed, time.Second)
		s.down = true
		end := make(chan struct{})
		defer time.AfterFunc(time.Minute, func() { close(end) }).Stop()
		p.PublishDue("", end)
		p.Wait()
		if s.attempts != maxListed {
			t.Errorf("one sweep made %d attempts, want %d", s.attempts, maxListed)
		}
		s.down = false
		p.PublishDue("", nil)
		p.Wait()
		if len(s.due) > 0 {
			t.Errorf("%d wills were not published after the store had recovered", len(s.due))
		}
	})
}

func TestRefusedWillsDoNotBlockLaterOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, s := newFlakyPublisher(maxListed, time.Second)
		s.down, s.except, s.due["last"] = true, "last", true
		p.PublishDue(p.PublishDue("", nil), nil)
		p.Wait()
		if s.due["last"] {
			t.Error("the will behind a page of refused ones was not published")
		}
	})
}

// A CONNECT stops waiting for a slow will. The will is still stored, so a later CONNECT succeeds.
func TestAwaitEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, s := newFlakyPublisher(1, time.Minute)
		if err := p.Await("0", time.Second, nil); !errors.Is(err, ErrTimeout) {
			t.Errorf("got %v, want a timeout", err)
		}
		p.Wait()
		if err := p.Await("0", time.Second, nil); err != nil || s.attempts != 1 {
			t.Errorf("got %v after %d attempts, want success after one", err, s.attempts)
		}
	})
}
