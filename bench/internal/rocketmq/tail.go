package rocketmq

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/minimqtt"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/stats"
)

// arrivalTimeout is how long to wait for outstanding messages.
const arrivalTimeout = 2 * time.Second

// Tail describes a latency measurement. One bare client sends single messages round-robin to the
// queues at a fixed rate, while a second client long-polls the same queues.
type Tail struct {
	// Rate is in messages per second. If it is 0, each message is sent once the previous one has
	// been read.
	Rate    float64
	Payload int // size in bytes

	Warmup, Measure time.Duration

	// OnMeasure is called at the beginning and at the end of the measurement.
	OnMeasure func(begin bool)
}

// TailResult is the result of a latency measurement. Latencies are measured from the scheduled send
// time and cover only the measurement period, while the fault counts cover the whole run.
type TailResult struct {
	Elapsed   time.Duration
	Delivered uint64

	Lost       uint64 // messages that never arrived
	Reordered  uint64 // messages that arrived after a later one of the same queue
	Damaged    uint64 // messages with an invalid payload
	Unanswered uint64 // sends that a busy broker rejected or did not answer

	Latency stats.Histogram // until the reader receives the message
	Ack     stats.Histogram // until the broker's response arrives
	Behind  stats.Histogram // until the message is actually sent
}

// tail is the state of a running latency measurement.
type tail struct {
	spec           Tail
	addr           string
	sender, puller *remoting.Client
	mark           byte
	base           time.Time
	complete       chan struct{} // closed once every sent message has arrived
	arrival        chan struct{} // signaled when a message arrives

	mu         sync.Mutex
	begin, end int64 // bounds of the measurement; 0 until reached
	sent       uint64
	acked      uint64
	refused    uint64
	got        uint64
	stopped    bool
	err        error // the first error
	result     TailResult
}

// Tail measures the latency from sending a message to receiving it, using the given rate and
// payload size.
func (c *Cluster) Tail(spec Tail) (*TailResult, error) {
	t := &tail{
		spec: spec, addr: c.addr, mark: byte(rand.Uint32()), base: time.Now(),
		complete: make(chan struct{}), arrival: make(chan struct{}, 1),
	}
	var err error
	t.sender, err = c.client()
	if err != nil {
		return nil, err
	}
	defer t.sender.Close()
	t.puller, err = c.client()
	if err != nil {
		return nil, err
	}
	defer t.puller.Close()
	if err := t.startReaders(); err != nil {
		return nil, err
	}
	t.produce()
	t.await()
	t.sender.Close()
	t.puller.Close() // no callback runs after this
	t.result.Lost = t.acked - min(t.got, t.acked)
	t.result.Unanswered = t.sent - t.acked
	return &t.result, t.err
}

// now returns the clock used for payload timestamps, in nanoseconds.
func (t *tail) now() int64 { return int64(time.Since(t.base)) }

// startReaders starts a long poll at the end of every queue.
func (t *tail) startReaders() error {
	ctx, cancel := context.WithTimeout(context.Background(), setupTimeout)
	defer cancel()
	for queue := range int32(Queues) {
		at, err := t.puller.MaxOffset(ctx, t.addr, tailed, queue)
		if err != nil {
			return err
		}
		(&reader{t: t, queue: queue, at: at}).pull()
	}
	return nil
}

// produce sends until the measurement ends. It locks its thread and sleeps in the kernel, because
// Go's timers fire up to a millisecond late.
func (t *tail) produce() {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	started := t.now()
	for i := uint64(0); ; i++ {
		at := t.awaitSendTime(i, started)
		switch {
		case t.begin == 0 && time.Duration(at-started) >= t.spec.Warmup:
			t.markMeasurement(true)
		case t.begin > 0 && time.Duration(at-t.begin) >= t.spec.Measure:
			t.markMeasurement(false)
			return
		}
		t.send(i, at)
	}
}

// awaitSendTime waits until message i should be sent, and returns its scheduled time.
func (t *tail) awaitSendTime(i uint64, started int64) int64 {
	if t.spec.Rate > 0 {
		at := started + int64(float64(i)*float64(time.Second)/t.spec.Rate)
		t.sleepUntil(at)
		return at
	}
	if i > 0 {
		t.awaitArrival()
	}
	return t.now()
}

// awaitArrival waits until a message arrives or the timeout expires. A message that never arrives
// counts as lost.
func (t *tail) awaitArrival() {
	late := time.NewTimer(arrivalTimeout)
	defer late.Stop()
	select {
	case <-t.arrival:
	case <-late.C:
	}
}

func (t *tail) sleepUntil(at int64) {
	for left := at - t.now(); left > 0; left = at - t.now() {
		d := unix.NsecToTimespec(left)
		// a signal may interrupt the sleep
		_ = unix.ClockNanosleep(unix.CLOCK_MONOTONIC, 0, &d, nil)
	}
}

func (t *tail) markMeasurement(begin bool) {
	if t.spec.OnMeasure != nil {
		t.spec.OnMeasure(begin)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if begin {
		t.begin = t.now()
		return
	}
	t.end, t.stopped = t.now(), true
	t.result.Elapsed = time.Duration(t.end - t.begin)
	t.checkCompleteLocked()
}

// send sends message i, which was scheduled for the given time.
func (t *tail) send(i uint64, at int64) {
	queue := int32(i % Queues)
	body := make([]byte, t.spec.Payload)
	minimqtt.Payload{Stream: uint32(queue), Mark: t.mark, Seq: i / Queues, Time: at}.Put(body)
	t.mu.Lock()
	t.sent++
	if t.begin > 0 {
		t.result.Behind.Add(time.Duration(t.now() - at))
	}
	t.mu.Unlock()
	req := remoting.SendRequest{Topic: tailed, QueueID: queue, Born: time.Now(), Body: body}
	t.sender.Send(t.addr, &req, time.Now().Add(responseTimeout), func(_ remoting.SendResult, err error) { t.answered(at, err) })
}

func (t *tail) answered(at int64, err error) {
	var refused *remoting.ResponseError
	if err != nil && !errors.As(err, &refused) {
		t.fail(err)
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil {
		t.refused++
	} else {
		t.acked++
		if t.isMeasuredLocked(at) {
			t.result.Ack.Add(time.Duration(t.now() - at))
		}
	}
	t.checkCompleteLocked()
}

// noteArrivalLocked counts a message that has arrived.
func (t *tail) noteArrivalLocked(p minimqtt.Payload) {
	t.got++
	select {
	case t.arrival <- struct{}{}:
	default:
	}
	if t.begin > 0 && t.end == 0 {
		t.result.Delivered++
	}
	if t.isMeasuredLocked(p.Time) {
		t.result.Latency.Add(time.Duration(t.now() - p.Time))
	}
}

// isMeasuredLocked reports whether a message that was scheduled at the given time belongs to the
// measurement.
func (t *tail) isMeasuredLocked(at int64) bool {
	return t.begin > 0 && at >= t.begin && (t.end == 0 || at < t.end)
}

// checkCompleteLocked wakes the caller of await once sending has stopped and no message is
// outstanding.
func (t *tail) checkCompleteLocked() {
	if t.stopped && t.acked+t.refused == t.sent && t.got == t.acked {
		t.stopped = false // close the channel only once
		close(t.complete)
	}
}

// await waits for the messages that are still in flight.
func (t *tail) await() {
	late := time.NewTimer(arrivalTimeout)
	defer late.Stop()
	select {
	case <-t.complete:
	case <-late.C:
	}
}

// fail records the first error. It ignores errors caused by closing a client, because requests that
// are still pending at that point count as unanswered.
func (t *tail) fail(err error) {
	if errors.Is(err, remoting.ErrClosed) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.err = cmp.Or(t.err, err)
}
