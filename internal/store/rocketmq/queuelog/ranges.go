package queuelog

import (
	"sync"
	"time"
	"unsafe"

	"github.com/rocketmqtt/rocketmqtt/internal/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/blocks"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// ranges lets sessions share pulls. Many sessions come back at once and read the same messages. Who asks for a place
// gets the answer that is on its way, or came a moment ago. The first reader decodes its messages for all. No pull
// crosses a multiple of 128, so that readers ask for the same places. The answers that are kept are bounded, and the
// oldest go first. After a truncation, readers ask again.
type ranges struct {
	mu    sync.Mutex
	known map[rangeKey]*sharedPull
	kept  []rangeKey // places whose answers are kept, oldest first
	bytes int        // of the answers that are kept, decoded messages included
}

// rangeKey is the place at which a pull begins.
type rangeKey struct {
	q      *Log
	epoch  int64 // of the queue, see Offsets.Epoch
	offset int64 // RocketMQ's
}

type sharedPull struct {
	waiting []chan<- cluster.PullAnswer // nil: the answer is there
	answer  cluster.PullAnswer
	since   time.Time // when it came
	size    int       // bytes that count for it; 0: it is not kept

	decode   sync.Once
	messages []Message
	bad      error // the answer could not be read up to its end
}

const (
	rangesBytes = 32 << 20
	rangesTime  = 5 * time.Second
)

// rangeMost returns how many messages a shared pull at RocketMQ's offset asks for.
func rangeMost(offset int64) int64 { return blocks.Size - offset%blocks.Size }

// ask is cluster.StartPull for a shared pull.
func (r *ranges) ask(l *Logs, q *Log, offset int64) (*sharedPull, <-chan cluster.PullAnswer) {
	answer := make(chan cluster.PullAnswer, 1)
	at := rangeKey{q, q.Offsets.Epoch(), offset}
	r.mu.Lock()
	p := r.known[at]
	switch {
	case p == nil:
		p = &sharedPull{waiting: []chan<- cluster.PullAnswer{answer}}
		if r.known == nil {
			r.known = map[rangeKey]*sharedPull{}
		}
		r.known[at] = p
		r.mu.Unlock()
		l.cluster.Pull(q.Queue, offset, int32(rangeMost(offset)), 0, func(res remoting.PullResult, err error) {
			r.answered(at, p, cluster.PullAnswer{PullResult: res, Err: err})
		})
		return p, answer
	case p.waiting != nil:
		p.waiting = append(p.waiting, answer)
	default:
		answer <- p.answer
	}
	r.mu.Unlock()
	l.stats.Shared.Add(1)
	return p, answer
}

// answered hands the answer to all who wait, and keeps it if it has messages.
func (r *ranges) answered(at rangeKey, p *sharedPull, answer cluster.PullAnswer) {
	r.mu.Lock()
	waiting := p.waiting
	p.waiting = nil
	if answer.Err == nil && answer.Status == remoting.Found {
		p.answer, p.since, p.size = answer, time.Now(), len(answer.Body)
		r.kept = append(r.kept, at)
		r.bytes += p.size
		r.forgetAnswersLocked(func(*sharedPull) bool { return r.bytes > rangesBytes })
	} else {
		delete(r.known, at)
	}
	r.mu.Unlock()
	for _, w := range waiting {
		w <- answer
	}
}

// read returns the messages of an answer to p. The first reader decodes them.
func (r *ranges) read(p *sharedPull, body []byte, d *codec.Decoder) ([]Message, error) {
	p.decode.Do(func() {
		p.messages, p.bad = decodeAll(body, d)
		r.mu.Lock()
		defer r.mu.Unlock()
		if p.size > 0 {
			size := cap(p.messages) * int(unsafe.Sizeof(Message{}))
			p.size += size
			r.bytes += size
		}
	})
	return p.messages, p.bad
}

// forgetAnswersLocked drops answers, the oldest first, while over returns true.
func (r *ranges) forgetAnswersLocked(over func(*sharedPull) bool) {
	for len(r.kept) > 0 && over(r.known[r.kept[0]]) {
		p := r.known[r.kept[0]]
		r.bytes -= p.size
		p.size = 0
		delete(r.known, r.kept[0])
		if r.kept = r.kept[1:]; len(r.kept) == 0 {
			r.kept = nil
		}
	}
}

// tidy drops answers that came a while before now.
func (r *ranges) tidy(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forgetAnswersLocked(func(p *sharedPull) bool { return now.Sub(p.since) > rangesTime })
}

// Tidy forgets old answers. It is called about once a second.
func (l *Logs) Tidy(now time.Time) { l.ranges.tidy(now) }
