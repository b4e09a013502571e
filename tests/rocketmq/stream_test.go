//go:build rocketmq || long

package rocketmq

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const maxInFlight = 20 // maximum number of unacknowledged messages per stream

// stream is the sequence of messages that one publisher sends to one topic at one QoS. Payloads
// have the form "name n", where n counts from 0. Only one goroutine may call run, and the other
// methods are safe for concurrent use.
type stream struct {
	topic, name string
	qos         byte
	size        int           // payloads are padded to this many bytes
	interval    time.Duration // time between messages

	mu    sync.Mutex
	began []time.Time
	// number of messages that have a response; these are always the earliest ones sent
	answered int
	acked    []int             // numbers of the messages that the server accepted
	refused  []mqtttest.Result // responses to the messages that it refused
	longest  time.Duration     // longest time to a response
}

// run publishes until the stop channel is closed, and then waits for all responses. It returns
// early if the connection ends.
func (s *stream) run(c *mqtttest.Async, stop <-chan struct{}) {
	pace := time.NewTicker(s.interval)
	defer pace.Stop()
	waits := make(chan (<-chan mqtttest.Result), maxInFlight)
	var answers sync.WaitGroup
	answers.Go(func() {
		for n := 0; ; n++ {
			wait, more := <-waits
			if !more {
				return
			}
			s.recordResult(n, <-wait)
		}
	})
	defer answers.Wait()
	defer close(waits)
	for {
		select {
		case <-stop:
			return
		case <-c.Ended:
			return
		case <-pace.C:
			select {
			case waits <- c.Send(s.message()):
			case <-c.Ended:
				return
			}
		}
	}
}

func (s *stream) message() *mqtt.Publish {
	s.mu.Lock()
	defer s.mu.Unlock()
	payload := fmt.Sprintf("%s %d ", s.name, len(s.began))
	payload += strings.Repeat("x", max(0, s.size-len(payload)))
	s.began = append(s.began, time.Now())
	return &mqtt.Publish{QoS: s.qos, Topic: []byte(s.topic), Payload: []byte(payload)}
}

func (s *stream) recordResult(n int, a mqtttest.Result) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answered++
	s.longest = max(s.longest, time.Since(s.began[n]))
	if a.Check() == nil {
		s.acked = append(s.acked, n)
	} else {
		s.refused = append(s.refused, a)
	}
}

// numAcked returns the number of messages that the server has accepted.
func (s *stream) numAcked() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.acked)
}

func (s *stream) refusals() []mqtttest.Result {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]mqtttest.Result(nil), s.refused...)
}

// oldestWait returns how long the oldest unanswered message has been waiting.
func (s *stream) oldestWait() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.answered == len(s.began) {
		return 0
	}
	return time.Since(s.began[s.answered])
}

// check validates the messages of this stream that a subscriber has received so far. The argument
// count says how many of the acknowledged messages must be present, starting from the first. QoS 2
// deliveries must not be duplicated. The order is checked only if ordered is true.
func (s *stream) check(b *mqtttest.Inbox, granted byte, ordered bool, count int) error {
	s.mu.Lock()
	acked := append([]int(nil), s.acked[:count]...)
	s.mu.Unlock()
	seen := map[int]bool{}
	last := -1
	for _, d := range b.Deliveries() {
		n, mine := s.number(d.Payload)
		switch {
		case !mine:
			continue
		case d.Topic != s.topic || d.QoS != min(s.qos, granted):
			return fmt.Errorf("%s %d arrived on %s at QoS %d", s.name, n, d.Topic, d.QoS)
		case seen[n] && d.QoS == 2:
			return fmt.Errorf("%s %d arrived twice at QoS 2", s.name, n)
		case !seen[n] && n < last && ordered:
			return fmt.Errorf("%s %d arrived after %d", s.name, n, last)
		}
		seen[n] = true
		last = max(last, n)
	}
	for _, n := range acked {
		if !seen[n] {
			return fmt.Errorf("%s %d was acknowledged but did not arrive; received %d of %d, last %d",
				s.name, n, len(seen), len(acked), last)
		}
	}
	return nil
}

func (s *stream) number(payload string) (int, bool) {
	rest, ok := strings.CutPrefix(payload, s.name+" ")
	if !ok {
		return 0, false
	}
	digits, _, _ := strings.Cut(rest, " ")
	n, err := strconv.Atoi(digits)
	return n, err == nil
}

// load is a set of running streams.
type load struct {
	streams []*stream
	stop    chan struct{}
	running sync.WaitGroup
	once    sync.Once
}

// start runs a stream on a connection.
func (l *load) start(c *mqtttest.Async, s *stream) {
	if l.stop == nil {
		l.stop = make(chan struct{})
	}
	if s.interval == 0 {
		s.interval = 5 * time.Millisecond
	}
	l.streams = append(l.streams, s)
	l.running.Go(func() { s.run(c, l.stop) })
}

// end stops publishing and waits for all responses.
func (l *load) end() {
	l.once.Do(func() {
		if l.stop != nil {
			close(l.stop)
		}
	})
	l.running.Wait()
}

// awaitProgress waits until every stream has had the given number of additional messages
// acknowledged.
func (l *load) awaitProgress(t testing.TB, what string, more int) {
	t.Helper()
	before := make([]int, len(l.streams))
	for i, s := range l.streams {
		before[i] = s.numAcked()
	}
	testutil.Eventually(t, what+": publishing continues", func() bool {
		for i, s := range l.streams {
			if s.numAcked() < before[i]+more {
				return false
			}
		}
		return true
	}, l.state)
}

func (l *load) state() string {
	var b strings.Builder
	for _, s := range l.streams {
		fmt.Fprintf(&b, "%s: %d acknowledged, %d refused, oldest waiting for %v\n", s.name, s.numAcked(), len(s.refusals()), s.oldestWait())
	}
	return b.String()
}

// awaitStall waits until some message has been waiting for a response for longer than d.
func (l *load) awaitStall(t testing.TB, what string, d time.Duration) {
	t.Helper()
	testutil.Eventually(t, what+": publishers are blocked", func() bool {
		for _, s := range l.streams {
			if s.oldestWait() > d {
				return true
			}
		}
		return false
	}, l.state)
}

// checkNoRefusals fails the test if any publish was refused.
func (l *load) checkNoRefusals(t testing.TB) {
	t.Helper()
	for _, s := range l.streams {
		if r := s.refusals(); len(r) > 0 {
			t.Errorf("%s: %d publishes were refused: %v", s.name, len(r), r[0].Check())
		}
	}
}

// awaitDelivery waits until a subscriber has received all acknowledged messages, and fails the test
// if they are out of order or duplicated.
func (l *load) awaitDelivery(t testing.TB, who string, b *mqtttest.Inbox, granted byte, ordered bool) {
	t.Helper()
	for _, s := range l.streams {
		var err error
		count := s.numAcked() // read the count only once, because the stream may still be running
		testutil.Eventually(t, who+" receives all messages", func() bool {
			err = s.check(b, granted, ordered, count)
			return err == nil
		}, func() string { return err.Error() + "\n" + b.State() })
	}
}
