package testkit

import (
	"slices"
	"strconv"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
)

// parkedPull is a pull that has not been answered yet.
type parkedPull struct {
	request *remotingtest.Request
	key     string // topic/queue
	expires time.Time

	// A message that arrives before suspended does not wake the poll. seen is the length of the
	// queue that does not wake it, until the next sweep.
	suspended time.Time
	seen      int
}

// SweepInterval is how often a broker looks at all of its long polls (PullRequestHoldService).
const SweepInterval = 5 * time.Second

// SuspendSlowly gives the brokers RocketMQ's race: a long poll misses the messages that arrive
// within the given time after it, until a later message or the next sweep.
func (f *FakeCluster) SuspendSlowly(d time.Duration) {
	for _, b := range append(slices.Clone(f.Brokers), f.System.broker) {
		b.Mu.Lock()
		b.suspendTime = d
		b.Mu.Unlock()
	}
}

// missMessagesLocked applies SuspendSlowly to the polls that are not suspended yet.
func (b *FakeBroker) missMessagesLocked() {
	now := time.Now()
	for i := range b.parked {
		p := &b.parked[i]
		if end := len(b.Log[p.key]); end > p.seen && now.Before(p.suspended) {
			p.seen, p.expires = end, now.Truncate(SweepInterval).Add(SweepInterval)
			time.AfterFunc(p.expires.Sub(now), b.AnswerPulls)
		}
	}
}

// park serves a pull. Like a real broker, it holds a long poll at the end of a queue until a
// message arrives or the poll expires. An immediate response would make the node poll in a busy
// loop, during which the fake clock stands still.
func (b *FakeBroker) park(r *remotingtest.Request, key string) {
	offset, _ := strconv.Atoi(r.Fields["queueOffset"])
	ms, _ := strconv.Atoi(r.Fields["suspendTimeoutMillis"])
	timeout := time.Duration(ms) * time.Millisecond
	p := parkedPull{request: r, key: key, seen: offset, expires: time.Now().Add(timeout)}
	b.Mu.Lock()
	if timeout > 0 && offset == len(b.Log[key]) {
		p.suspended = time.Now().Add(b.suspendTime)
	}
	b.parked = append(b.parked, p)
	b.Mu.Unlock()
	if timeout > 0 {
		time.AfterFunc(timeout, b.AnswerPulls)
	}
	b.AnswerPulls()
}

// AnswerPulls answers the long polls whose queue has changed or that have expired. A test calls it
// after it has written to Log directly, without holding Mu.
func (b *FakeBroker) AnswerPulls() {
	var due []parkedPull
	b.Mu.Lock()
	delays := b.pullDelays
	b.missMessagesLocked()
	b.parked = slices.DeleteFunc(b.parked, func(p parkedPull) bool {
		if p.key == b.held || (p.seen == len(b.Log[p.key]) && time.Now().Before(p.expires)) {
			return false
		}
		due = append(due, p)
		return true
	})
	b.Mu.Unlock()
	for _, p := range due {
		if delay := delays[p.request.Fields["topic"]]; delay > 0 {
			b.pullSlowly(p, delay)
			continue
		}
		b.pull(p.request, p.key)
	}
}

// pullSlowly answers p with a single message, after a delay.
func (b *FakeBroker) pullSlowly(p parkedPull, delay time.Duration) {
	p.request.Fields["maxMsgNums"] = "1"
	time.AfterFunc(delay, func() { b.pull(p.request, p.key) })
}

// SlowDownReaders makes the views of a system topic lag, by serving one message per pull after the
// given delay. A delay of 0 ends that.
func (f *FakeCluster) SlowDownReaders(topic string, delay time.Duration) {
	for _, b := range append(slices.Clone(f.Brokers), f.System.broker) {
		b.Mu.Lock()
		b.pullDelays = map[string]time.Duration{topic: delay}
		b.Mu.Unlock()
	}
}

// hold withholds the responses to all pulls of one queue. An empty key releases them.
func (b *FakeBroker) hold(key string) {
	defer b.AnswerPulls()
	b.Mu.Lock()
	defer b.Mu.Unlock()
	b.held = key
}
