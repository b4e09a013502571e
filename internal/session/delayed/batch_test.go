package delayed_test

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// slowStore stores delayed messages only once resume is closed.
type slowStore struct {
	store.Store
	resume  chan struct{}
	started atomic.Int64
}

func (s *slowStore) Delay(d *store.Delayed, done store.Completion, token uint64) {
	s.started.Add(1)
	go func() {
		<-s.resume
		s.Store.Delay(d, done, token)
	}()
}

func TestPublisherWaitsBeyondBatchBytes(t *testing.T) {
	testutil.Simulate(t, "embedded", func(t *testing.T) {
		const size, messages = 1000, 3
		slow := &slowStore{resume: make(chan struct{})}
		n := start(t, nil, func(o *session.Options) { slow.Store, o.Store, o.Limits.BatchBytes = o.Store, slow, 2*size })
		c := n.Connect("publisher")
		for range messages {
			c.Publish("$delayed/60/t", strings.Repeat("x", size), 0)
		}
		if got := slow.started.Load(); got != 2 {
			t.Errorf("%d messages are being written, want 2", got)
		}
		close(slow.resume)
		c.Ping()
		if got := slow.started.Load(); got != messages {
			t.Errorf("%d of %d messages were written", got, messages)
		}
	})
}
