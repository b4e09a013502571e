package load

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/minimqtt"
)

const (
	maxRunTime = time.Minute // time limit for a workload and its setup, in addition to Spec.Measure
	idlePoll   = 5           // poll timeout in milliseconds when there is nothing to send
	burst      = 1024        // maximum messages per publisher between two polls
)

// flow is the state of a running workload.
type flow struct {
	*loop
	spec     Spec
	pubs     []*publisher
	subs     []*subscriber
	fan      uint64 // number of subscribers that receive each message
	mark     uint32
	turn     int // index of the publisher that sends next
	stopped  bool
	measured bool  // the measurement has ended
	begin    int64 // start of the measurement; 0 during the warm-up
	end      int64
	started  int64
	at       int64  // when the last poll returned
	progress int64  // when the last delivery or acknowledgment arrived
	sent     uint64 // messages published
	expected uint64 // deliveries expected so far
	received uint64 // deliveries received, excluding duplicates
	result   *Result
}

// Run runs a workload. It returns early with an error if the broker closes a connection.
func Run(s Spec) (*Result, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	f, err := open(s)
	if err != nil {
		return nil, err
	}
	defer f.close()
	if err := f.run(); err != nil {
		return f.result, err
	}
	f.finish()
	return f.result, nil
}

func open(s Spec) (*flow, error) {
	l, err := newLoop()
	if err != nil {
		return nil, err
	}
	f := &flow{loop: l, spec: s, mark: rand.Uint32(), expected: uint64(s.Expect), result: &Result{}}
	f.packet, f.woke = f.handle, func() { f.at = f.now() }
	f.failed = func(_ *Conn, err error) error { return err }
	if err := f.connect(); err != nil {
		f.close()
		return nil, err
	}
	return f, nil
}

// connect connects all clients, subscribers first.
func (f *flow) connect() error {
	wanted, streams := 0, 0
	var returning []int
	for i, sub := range f.spec.Subscribers {
		state := newSubscriber(sub)
		f.subs = append(f.subs, state)
		wanted += sub.Streams
		if sub.Session != "" {
			returning = append(returning, i)
			continue
		}
		for range max(sub.Members, 1) {
			if err := f.subscribe(sub, state); err != nil {
				return err
			}
		}
	}
	if err := f.resume(returning); err != nil {
		return err
	}
	for i, pub := range f.spec.Publishers {
		if err := f.publisher(i, streams, pub); err != nil {
			return err
		}
		streams += len(pub.Topics)
	}
	f.fan = uint64(wanted / max(streams, 1))

	// The schedule starts before the timer, so that a message is always due when the timer fires.
	f.started = f.now()
	f.progress = f.started
	if f.spec.Rate > 0 {
		return f.every(time.Duration(float64(time.Second) / f.spec.Rate))
	}
	return nil
}

// broker returns the address that a client connects to. This is the client's own address setting if
// it has one, and Spec.Addr otherwise.
func (f *flow) broker(own netip.AddrPort) netip.AddrPort {
	if own.IsValid() {
		return own
	}
	return f.spec.Addr
}

// resume connects the subscribers with the given indexes to their sessions. Their backlogs start to
// arrive right away, so the measurement begins here.
func (f *flow) resume(indexes []int) error {
	if len(indexes) == 0 {
		return nil
	}
	f.markMeasurement(true)
	conns, errs := make([]*Conn, len(indexes)), make([]error, len(indexes))
	var next atomic.Int64
	var dialers sync.WaitGroup
	for range max(f.spec.Together, 1) {
		dialers.Go(func() {
			for i := int(next.Add(1)) - 1; i < len(indexes); i = int(next.Add(1)) - 1 {
				sub := &f.spec.Subscribers[indexes[i]]
				conns[i], _, errs[i] = dial(f.broker(sub.Addr), f.spec.TLS, sub.Session, false)
				if errs[i] != nil {
					return
				}
			}
		})
	}
	dialers.Wait()
	for i, c := range conns {
		if c != nil {
			c.sub = f.subs[indexes[i]]
			errs[i] = f.add(c)
		}
	}
	return errors.Join(errs...)
}

// subscribe connects a subscriber. If the subscriber fetches messages that were published earlier,
// they start to arrive right away, so the measurement begins with the first subscriber.
func (f *flow) subscribe(sub Subscriber, state *subscriber) error {
	i := len(f.conns)
	// Use a new client ID for each run, because NATS delays clients that reconnect immediately.
	c, _, err := dial(f.broker(sub.Addr), f.spec.TLS, fmt.Sprintf("sub-%d-%x", i, f.mark), !f.spec.Persistent)
	if err != nil {
		return err
	}
	c.sub = state
	if f.spec.Expect > 0 {
		if i == 0 {
			f.markMeasurement(true)
		}
		c.out = minimqtt.AppendSubscribe(c.out, 1, f.spec.QoS, sub.Filters...)
	} else {
		err = c.Subscribe(f.spec.QoS, sub.Filters)
	}
	if err != nil {
		c.Close()
		return err
	}
	if err := f.add(c); err != nil {
		return err
	}
	return f.flush(c)
}

func (f *flow) publisher(i, first int, pub Publisher) error {
	c, _, err := dial(f.broker(pub.Addr), f.spec.TLS, fmt.Sprintf("pub-%d-%x", i, f.mark), !f.spec.Persistent)
	if err != nil {
		return err
	}
	if err := f.add(c); err != nil {
		return err
	}
	c.pub = newPublisher(c, f.spec.Window)
	for n, topic := range pub.Topics {
		t := minimqtt.NewTemplate(topic, f.spec.QoS, f.spec.Retain, f.spec.Payload, uint32(first+n), byte(f.mark))
		c.pub.streams = append(c.pub.streams, stream{template: t})
	}
	f.pubs = append(f.pubs, c.pub)
	return nil
}

func (f *flow) run() error {
	f.at = f.now()
	for !f.done() {
		if limit := maxRunTime + f.spec.Measure; time.Duration(f.at) > limit {
			return fmt.Errorf("timed out after %s: %d of %d deliveries received, %d messages sent", limit, f.received, f.expected, f.sent)
		}
		if err := f.step(); err != nil {
			return err
		}
	}
	return nil
}

// step sends as much as the limits allow and handles incoming packets. It does not allocate.
func (f *flow) step() error {
	f.updatePhase()
	wait := idlePoll
	if !f.stopped {
		more, err := f.pump()
		if err != nil {
			return err
		}
		if more {
			wait = 0
		}
	}
	return f.poll(wait)
}

// updatePhase begins and ends the measurement.
func (f *flow) updatePhase() {
	switch {
	case f.spec.Total > 0 || f.spec.Expect > 0:
		if f.begin == 0 {
			f.markMeasurement(true)
		}
		f.stopped = f.sent >= uint64(f.spec.Total)
	case f.begin == 0:
		if time.Duration(f.at-f.started) >= f.spec.Warmup {
			f.markMeasurement(true)
		}
	case !f.stopped && time.Duration(f.at-f.begin) >= f.spec.Measure:
		f.markMeasurement(false)
		f.stopped = true
	}
}

func (f *flow) markMeasurement(begin bool) {
	if f.spec.OnMeasure != nil {
		f.spec.OnMeasure(begin)
	}
	f.at = f.now()
	if begin {
		f.begin = f.at
		return
	}
	f.end, f.measured = f.at, true
	f.result.Elapsed = time.Duration(f.end - f.begin)
}

// done reports whether every message has arrived or the timeout has expired.
func (f *flow) done() bool {
	quiet := time.Duration(f.at-f.progress) > f.spec.Timeout
	missing := f.received+f.result.Lost < f.expected
	if !f.stopped {
		if quiet && missing {
			f.writeOff()
			f.progress = f.at
			return false
		}
		return quiet && f.sent > 0
	}
	inFlight := 0
	for _, p := range f.pubs {
		inFlight += p.inFlight()
		if p.conn.off < len(p.conn.out) {
			inFlight++
		}
	}
	return quiet || (!missing && inFlight == 0)
}

// writeOff counts all outstanding deliveries as lost, so that publishers that are blocked by
// Spec.Credit can continue. If such a delivery arrives after all, it counts as reordered instead.
func (f *flow) writeOff() {
	for _, s := range f.subs {
		for i := range s.sequences {
			f.result.Lost += s.sequences[i].skip(f.sentTo(int(s.first) + i))
		}
	}
}

// sentTo returns the number of messages published to stream n.
func (f *flow) sentTo(n int) uint64 {
	for _, p := range f.pubs {
		if n < len(p.streams) {
			return p.streams[n].sent
		}
		n -= len(p.streams)
	}
	return 0
}

// finish ends the measurement and counts the missing deliveries and acknowledgments.
func (f *flow) finish() {
	r := f.result
	if !f.measured {
		f.end = f.progress
		r.Elapsed = time.Duration(f.end - f.begin)
		if f.spec.OnMeasure != nil {
			f.spec.OnMeasure(false)
		}
	}
	r.Lost = f.expected - min(f.expected, f.received)
	for _, p := range f.pubs {
		r.Unanswered += uint64(p.inFlight())
	}
}
