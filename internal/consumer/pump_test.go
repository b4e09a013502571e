package consumer_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func TestRejections(t *testing.T) {
	simulate(t, "slow down until a success", func(t *testing.T, s *site) {
		r := &receiver{answer: func([]*consumer.Message) error { return &consumer.Failure{Err: errors.New("400"), Rejected: true} }}
		s.start(r.hook("app", "a"))
		all := s.publish("a", "", 100, 0)
		time.Sleep(5 * time.Minute)
		// ten at once, seven while the interval grows, and then two per minute
		dropped := s.set.Status()[0].Dropped[consumer.DropRefused]
		if dropped < 15 || dropped > 27 || !s.hasProblem("WebhookRejectsMessages") {
			t.Errorf("dropped %d, with the problems %v", dropped, s.set.Problems())
		}
		s.expect(r, all[dropped:])
		if s.hasProblem("WebhookRejectsMessages") || s.hasProblem("BridgeDown") {
			t.Errorf("got %v", s.set.Problems())
		}
	})
}

func TestBatchLimit(t *testing.T) {
	simulate(t, "is remembered", func(t *testing.T, s *site) {
		r := new(receiver)
		s.start(r.hook("app", "a"))
		all := s.publish("a", "", 200, 100)
		r.set(func(batch []*consumer.Message) error {
			if len(batch) > 2 {
				return &consumer.Failure{Err: errors.New("413"), Rejected: true, TooLarge: true}
			}
			return nil
		})
		time.Sleep(time.Minute)
		if got, failures := r.take(); !slices.Equal(got, all) || failures > 5 {
			t.Errorf("got %d messages, with %d failures", len(got), failures)
		}
	})
}

func TestMemory(t *testing.T) {
	simulate(t, "those that are down keep nothing from the others", func(t *testing.T, s *site) {
		up, down := &receiver{answer: accept}, new(receiver)
		s.budget = 256 << 10
		s.start(down.hook("down", "a"), new(receiver).hook("other", "a"), up.hook("up", "a"))
		all := slices.Concat(s.publish("a", "large", 4, 300<<10), s.publish("a", "small", 20, 8<<10))
		s.expect(up, all)
		for range 2 {
			if _, fault := s.sessions.Publish(&store.Message{Topic: "a", Payload: make([]byte, 300<<10)}); fault != nil {
				t.Fatal(fault)
			}
			s.expect(up, []string{""})
		}
		if held := s.sessions.CatchUpBytes(); held != 0 {
			t.Errorf("%d bytes are kept from the clients", held)
		}
		s.expect(down, all)
	})
	simulate(t, "is given back under pressure", func(t *testing.T, s *site) {
		r := new(receiver)
		h := r.hook("app", "a")
		s.budget, h.window = 1<<20, 256
		s.start(h)
		all := s.publish("a", "", 100, 8<<10)
		held := func() int64 {
			time.Sleep(5 * time.Second)
			state, _ := s.sessions.Client(app).State()
			return state.Sent
		}
		before := held()
		s.pressure.Set(memory.Shrink)
		if after := held(); before > 45 || after > before/3 {
			t.Errorf("it held %d messages, and then %d", before, after)
		}
		s.expect(r, all)
	})
}
