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
	offset  int
	expires time.Time
}

// park serves a pull. Like a real broker, it holds a long poll at the end of a queue until a
// message arrives or the poll expires. An immediate response would make the node poll in a busy
// loop, during which the fake clock stands still.
func (b *FakeBroker) park(r *remotingtest.Request, key string) {
	offset, _ := strconv.Atoi(r.Fields["queueOffset"])
	ms, _ := strconv.Atoi(r.Fields["suspendTimeoutMillis"])
	timeout := time.Duration(ms) * time.Millisecond
	b.Mu.Lock()
	b.parked = append(b.parked, parkedPull{r, key, offset, time.Now().Add(timeout)})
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
	b.parked = slices.DeleteFunc(b.parked, func(p parkedPull) bool {
		if p.key == b.held || (p.offset == len(b.Log[p.key]) && time.Now().Before(p.expires)) {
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
