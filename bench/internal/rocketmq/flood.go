package rocketmq

import (
	"cmp"
	"errors"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/stats"
)

// responseTimeout is the timeout for a request to the broker.
const responseTimeout = 10 * time.Second

// Flood describes a run in which the bare client sends as fast as its in-flight limit allows.
type Flood struct {
	MaxInFlight int       // maximum requests awaiting a response
	Batch       int       // messages per request, all for one queue; 1 disables batching
	Messages    []Message // sent round-robin

	Warmup, Measure time.Duration

	// OnMeasure is called at the beginning and at the end of the measurement.
	OnMeasure func(begin bool)
}

// FloodResult is the result of a Flood. Except for Refused, its fields cover only the measurement
// period.
type FloodResult struct {
	Elapsed time.Duration
	Stored  uint64          // messages that the broker has acknowledged
	Refused uint64          // requests rejected by a busy broker during the whole run
	Ack     stats.Histogram // time from request to response
}

// flood is the state of a running Flood. Each of its slots keeps one request in flight, and sends
// the next one from the connection's reader goroutine when the response arrives.
type flood struct {
	spec   Flood
	client *remoting.Client
	addr   string
	ids    *message.IDs
	slots  sync.WaitGroup

	mu       sync.Mutex
	measured bool // responses currently count toward the result
	stopped  bool
	turns    turns
	err      error // error of the first slot that failed
	result   FloodResult
}

// turns chooses the messages to send next.
type turns struct {
	all    []Message
	next   int
	queues [Queues]struct {
		all  []*Message
		next int
	}
}

func newTurns(all []Message) (t turns) {
	t.all = all
	for i := range all {
		q := &t.queues[all[i].queue]
		q.all = append(q.all, &all[i])
	}
	return t
}

// takeMessages appends the n messages of the next request to dst. They all belong to one queue.
// Queues are chosen in proportion to their share of the messages.
func (t *turns) takeMessages(dst []*Message, n int) []*Message {
	q := &t.queues[t.all[t.next].queue]
	t.next = (t.next + 1) % len(t.all)
	for range n {
		dst = append(dst, q.all[q.next])
		q.next = (q.next + 1) % len(q.all)
	}
	return dst
}

// Flood sends messages as fast as the given spec allows, and returns the throughput and latency
// measurements.
func (c *Cluster) Flood(spec Flood) (*FloodResult, error) {
	client, err := c.client()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ids, err := message.NewIDs(netip.AddrFrom4([4]byte{127, 0, 0, 1}), os.Getpid())
	if err != nil {
		return nil, err
	}
	f := &flood{spec: spec, client: client, addr: c.addr, ids: ids, turns: newTurns(spec.Messages)}
	for range spec.MaxInFlight {
		f.slots.Add(1)
		f.newSlot().send()
	}
	time.Sleep(spec.Warmup)
	began := f.markMeasurement(true)
	time.Sleep(spec.Measure)
	f.result.Elapsed = f.markMeasurement(false).Sub(began)
	f.slots.Wait()
	return &f.result, f.err
}

// markMeasurement begins or ends the measurement. Ending it also stops the sending.
func (f *flood) markMeasurement(begin bool) time.Time {
	if f.spec.OnMeasure != nil {
		f.spec.OnMeasure(begin)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.measured, f.stopped = begin, !begin
	return time.Now()
}

// slot sends one request at a time.
type slot struct {
	f        *flood
	messages []*Message
	key      []byte
	prop     []byte
	body     []byte
	req      remoting.SendRequest
	at       time.Time
	done     func(remoting.SendResult, error)
}

func (f *flood) newSlot() *slot {
	s := &slot{f: f, req: remoting.SendRequest{Topic: Flooded, Batch: f.spec.Batch > 1}}
	s.done = s.answered
	return s
}

// send sends the next request. Like a RocketMQ producer, it gives each message a unique ID.
func (s *slot) send() {
	f := s.f
	f.mu.Lock()
	s.messages = f.turns.takeMessages(s.messages[:0], f.spec.Batch)
	f.mu.Unlock()
	if err := s.encode(); err != nil {
		f.failSlot(err)
		return
	}
	s.at = time.Now()
	s.req.Born = s.at
	f.client.Send(f.addr, &s.req, s.at.Add(responseTimeout), s.done)
}

func (s *slot) encode() (err error) {
	s.req.QueueID = s.messages[0].queue
	s.body = s.body[:0]
	for _, m := range s.messages {
		s.key = s.f.ids.AppendNext(s.key[:0])
		s.prop = m.appendProperties(s.prop[:0], s.key)
		if !s.req.Batch {
			s.req.Body, s.req.Properties = m.body, string(s.prop)
			return nil
		}
		s.body, err = message.AppendBatchEntry(s.body, 0, m.body, s.prop)
		if err != nil {
			return err
		}
	}
	s.req.Body = s.body
	return nil
}

// answered handles a response and sends the next request. Rejections by a busy broker are counted
// rather than treated as errors.
func (s *slot) answered(_ remoting.SendResult, err error) {
	f := s.f
	var refused *remoting.ResponseError
	if err != nil && !errors.As(err, &refused) {
		f.failSlot(err)
		return
	}
	if f.count(time.Since(s.at), err == nil) {
		f.slots.Done()
		return
	}
	s.send()
}

// count records one response and reports whether the slot should stop.
func (f *flood) count(took time.Duration, stored bool) (stop bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case !stored:
		f.result.Refused++
	case f.measured:
		f.result.Stored += uint64(f.spec.Batch)
		f.result.Ack.Add(took)
	}
	return f.stopped
}

// failSlot ends a slot with an error.
func (f *flood) failSlot(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = cmp.Or(f.err, err)
	f.slots.Done()
}
