package queuelog

import (
	"slices"
	"sync"
	"time"
	"unsafe"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// ranges lets readers share pulls, because sessions that return together often need the same
// messages. A reader gets an answer that is in flight for its offset, or a recent one that contains
// it. The first reader decodes the messages for all. No pull crosses a multiple of rangeBlock, so
// that readers fall into step. The answers that are kept are bounded, and the oldest go first.
type ranges struct {
	mu    sync.Mutex
	known map[blockKey][]*sharedPull
	kept  []*sharedPull // oldest first
	bytes int           // of the answers that are kept, decoded messages included
}

type blockKey struct {
	q     *Log
	epoch int64 // of the queue, see Offsets.Epoch
	block int64
}

type sharedPull struct {
	key    blockKey
	offset int64 // RocketMQ's
	most   int64 // messages that it asked for

	waiting []chan<- cluster.PullAnswer // nil: the answer is there
	answer  cluster.PullAnswer
	since   time.Time // when it came
	size    int       // bytes that count for it; 0: it is not kept

	decode   sync.Once
	messages []Message
	bad      error // the answer could not be read up to its end
}

const (
	rangeBlock  = 128
	rangesBytes = 32 << 20
	rangesTime  = 5 * time.Second
)

// ask is cluster.StartPull for a shared pull. The answer may begin below offset.
func (r *ranges) ask(l *Logs, q *Log, offset, most int64) (*sharedPull, <-chan cluster.PullAnswer) {
	answer := make(chan cluster.PullAnswer, 1)
	key := blockKey{q, q.Offsets.Epoch(), offset / rangeBlock}
	r.mu.Lock()
	i := slices.IndexFunc(r.known[key], func(p *sharedPull) bool {
		return p.offset == offset || p.offset < offset && offset < p.answer.NextOffset
	})
	if i < 0 {
		p := &sharedPull{key: key, offset: offset, most: most, waiting: []chan<- cluster.PullAnswer{answer}}
		if r.known == nil {
			r.known = map[blockKey][]*sharedPull{}
		}
		r.known[key] = append(r.known[key], p)
		r.mu.Unlock()
		l.cluster.Pull(q.Queue, offset, int32(most), 0, func(res remoting.PullResult, err error) {
			r.answered(p, cluster.PullAnswer{PullResult: res, Err: err})
		})
		return p, answer
	}
	p := r.known[key][i]
	if p.waiting != nil {
		p.waiting = append(p.waiting, answer)
	} else {
		answer <- p.answer
	}
	r.mu.Unlock()
	l.stats.Shared.Add(1)
	return p, answer
}

// answered hands the answer to all who wait, and keeps it if it has messages.
func (r *ranges) answered(p *sharedPull, answer cluster.PullAnswer) {
	r.mu.Lock()
	waiting := p.waiting
	p.waiting = nil
	if answer.Err == nil && answer.Status == remoting.Found {
		p.answer, p.since, p.size = answer, time.Now(), len(answer.Body)+int(unsafe.Sizeof(*p))
		r.kept = append(r.kept, p)
		r.bytes += p.size
		r.forgetAnswersLocked(func(*sharedPull) bool { return r.bytes > rangesBytes })
	} else {
		r.removeLocked(p)
	}
	r.mu.Unlock()
	for _, w := range waiting {
		w <- answer
	}
}

func (r *ranges) removeLocked(p *sharedPull) {
	if rest := slices.DeleteFunc(r.known[p.key], func(o *sharedPull) bool { return o == p }); len(rest) > 0 {
		r.known[p.key] = rest
	} else {
		delete(r.known, p.key)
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
	for len(r.kept) > 0 && over(r.kept[0]) {
		p := r.kept[0]
		r.kept[0] = nil
		r.bytes -= p.size
		p.size = 0
		r.removeLocked(p)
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
