//go:build long

package rocketmq

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Publishing continues while one of two real brokers is paused and then killed. Every acknowledged
// message is delivered exactly once, and in order within each queue.
func TestOutageOfARealBroker(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{Brokers: 2})
	p := &fixture{cluster: c, dir: t.TempDir(), clock: storetest.NewClock()}
	s, err := p.open()
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}()
	seen := newArrivals(t)
	s.Start(store.Events{Records: seen.take})
	if _, err := s.Watch("out/#"); err != nil {
		t.Fatal(err)
	}
	load := publishOn(s.Store, 16)
	load.advance(t, 2000)

	b := c.Broker(1)
	expired := s.client.Stats().Expired
	testutil.Must(t, b.Pause())
	testutil.Eventually(t, "requests have timed out", func() bool { return s.client.Stats().Expired > expired })
	testutil.Must(t, b.Resume())
	load.advance(t, 2000)

	over := s.stats.Moved.Load() + s.stats.Refused.Load()
	testutil.Must(t, b.Kill())
	testutil.Eventually(t, "messages have moved or timed out", func() bool { return s.stats.Moved.Load()+s.stats.Refused.Load() > over })
	load.advance(t, 2000)
	testutil.Must(t, b.Start())
	testutil.Eventually(t, "the broker is used again", func() bool { return s.cluster.BrokerNamed(b.Name).MayWrite() })
	load.advance(t, 2000)

	stored := load.end()
	testutil.Eventually(t, "all acknowledged messages are delivered", func() bool { return seen.have(stored) })
	t.Logf("%d stored, %d requests resent, %d messages moved, %d rejected, %d duplicates dropped",
		len(stored), s.stats.Resent.Load(), s.stats.Moved.Load(), s.stats.Refused.Load(), s.stats.Duplicates.Load())
}

// publisherLoad is a set of publishers that run until end is called. Publisher p sends numbered
// messages to out/p, one at a time and at most one per publishInterval.
type publisherLoad struct {
	stop chan struct{}
	wg   sync.WaitGroup

	mu     sync.Mutex
	stored []string // topic and payload of each acknowledged message
}

// publishInterval yields a few thousand messages per second across all publishers. A higher rate
// would only waste CPU time during an outage.
const publishInterval = 5 * time.Millisecond

func publishOn(s *Store, publishers int) *publisherLoad {
	l := &publisherLoad{stop: make(chan struct{})}
	for p := range publishers {
		l.wg.Go(func() {
			w := store.NewWaiter()
			pace := time.NewTicker(publishInterval)
			defer pace.Stop()
			for n := 0; ; n++ {
				select {
				case <-l.stop:
					return
				case <-pace.C:
				}
				m := &store.Message{Topic: fmt.Sprint("out/", p), Payload: []byte(fmt.Sprint(n)), QoS: 1}
				s.Append(m, w, 0)
				if w.Wait() == nil {
					l.mu.Lock()
					l.stored = append(l.stored, m.Topic+" "+string(m.Payload))
					l.mu.Unlock()
				}
			}
		})
	}
	return l
}

// advance waits until n more messages are stored.
func (l *publisherLoad) advance(t *testing.T, n int) {
	t.Helper()
	count := func() int { l.mu.Lock(); defer l.mu.Unlock(); return len(l.stored) }
	end := count() + n
	testutil.Eventually(t, fmt.Sprint(n, " more messages are stored"), func() bool { return count() >= end })
}

func (l *publisherLoad) end() []string {
	close(l.stop)
	l.wg.Wait()
	return l.stored
}

// arrivals is a sink that checks that each message arrives once, and in order within each queue.
type arrivals struct {
	t        *testing.T
	mu       sync.Mutex
	received map[string]store.Position
	last     map[string]int // last sequence number, keyed by queue and topic
}

func newArrivals(t *testing.T) *arrivals {
	return &arrivals{t: t, received: map[string]store.Position{}, last: map[string]int{}}
}

func (a *arrivals) take(batch []store.Record) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := range batch {
		r := &batch[i]
		name := r.Topic + " " + string(r.Payload)
		if at, twice := a.received[name]; twice {
			a.t.Errorf("%s arrived at both %v and %v", name, at, r.Position)
		}
		a.received[name] = r.Position
		n, err := strconv.Atoi(strings.TrimSpace(string(r.Payload)))
		key := fmt.Sprint(r.Queue, r.Topic)
		if last, any := a.last[key]; err != nil || (any && n <= last) {
			a.t.Errorf("%s arrived after %d", name, last)
		}
		a.last[key] = n
	}
}

func (a *arrivals) have(names []string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range names {
		if _, ok := a.received[name]; !ok {
			return false
		}
	}
	return true
}
