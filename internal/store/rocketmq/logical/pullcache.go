package logical

import (
	"cmp"
	"slices"
	"sync"
	"time"
	"unsafe"

	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// pullCache lets readers share pulls, because sessions that reconnect together often need the same
// messages. A reader joins a pull that is in flight for its offset, or reuses a recent response
// that contains the offset. The first reader decodes the messages for all readers. No pull crosses
// a multiple of pullBlockSize, so readers that start at different offsets soon request the same
// blocks. The cache is bounded in size and evicts the oldest responses first.
type pullCache struct {
	limit    int64 // 0 means pullCacheBytes
	pressure *memory.Pressure

	mu     sync.Mutex
	known  map[blockKey][]*sharedPull
	cached []*sharedPull // cached responses, oldest first
	bytes  int           // size of the cached responses, including decoded messages
}

type blockKey struct {
	q     *Log
	epoch int64 // truncation epoch of the queue; see Offsets.Epoch
	block int64

	isPrefetch bool // block is a broker offset; see prefetchKey
}

type sharedPull struct {
	key    blockKey
	offset int64 // broker offset
	limit  int64 // number of messages requested

	waiting  []chan<- cluster.PullResponse // nil once the response has arrived
	response cluster.PullResponse
	arrived  time.Time // when the response arrived
	size     int       // bytes charged to the cache; 0 if it is not cached

	decode    sync.Once
	messages  []Message
	decodeErr error // set if the response could not be decoded to its end
}

const (
	pullBlockSize  = 128
	pullCacheBytes = 32 << 20
	pullCacheTTL   = 5 * time.Second
)

// start is like cluster.StartPull, but shares the pull with other readers. The response may begin
// before offset.
func (r *pullCache) start(l *Logs, key blockKey, offset, limit int64) (*sharedPull, <-chan cluster.PullResponse) {
	response := make(chan cluster.PullResponse, 1)
	r.mu.Lock()
	i := slices.IndexFunc(r.known[key], func(p *sharedPull) bool {
		return p.offset == offset || (p.offset < offset && offset < p.response.NextOffset)
	})
	if i < 0 {
		p := &sharedPull{key: key, offset: offset, limit: limit, waiting: []chan<- cluster.PullResponse{response}}
		if r.known == nil {
			r.known = map[blockKey][]*sharedPull{}
		}
		r.known[key] = append(r.known[key], p)
		r.mu.Unlock()
		l.cluster.Pull(key.q.Queue, offset, int32(limit), 0, func(res remoting.PullResult, err error) {
			r.handleResponse(p, cluster.PullResponse{PullResult: res, Err: err})
		})
		return p, response
	}
	p := r.known[key][i]
	if p.waiting != nil {
		p.waiting = append(p.waiting, response)
	} else {
		response <- p.response
	}
	r.mu.Unlock()
	if !key.isPrefetch {
		l.stats.Shared.Add(1)
	}
	return p, response
}

// has reports whether a pull with the given key is in flight or cached.
func (r *pullCache) has(key blockKey) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.known[key]) > 0
}

// handleResponse passes a response to all waiting readers, and caches it if it contains messages.
func (r *pullCache) handleResponse(p *sharedPull, response cluster.PullResponse) {
	r.mu.Lock()
	waiting := p.waiting
	p.waiting = nil
	if response.Err == nil && response.Status == remoting.Found {
		p.response, p.arrived, p.size = response, time.Now(), len(response.Body)+int(unsafe.Sizeof(*p))
		r.cached = append(r.cached, p)
		r.bytes += p.size
		limit := r.pressure.CacheLimit(cmp.Or(r.limit, pullCacheBytes))
		r.evictLocked(func(*sharedPull) bool { return int64(r.bytes) > limit })
	} else {
		r.removeLocked(p)
	}
	r.mu.Unlock()
	for _, w := range waiting {
		w <- response
	}
}

func (r *pullCache) removeLocked(p *sharedPull) {
	if rest := slices.DeleteFunc(r.known[p.key], func(o *sharedPull) bool { return o == p }); len(rest) > 0 {
		r.known[p.key] = rest
	} else {
		delete(r.known, p.key)
	}
}

// read returns the messages in the response to p. The first reader decodes them.
func (r *pullCache) read(p *sharedPull, body []byte, d *codec.Decoder) ([]Message, error) {
	p.decode.Do(func() {
		p.messages, p.decodeErr = decodeAll(body, d)
		r.mu.Lock()
		defer r.mu.Unlock()
		if p.size > 0 {
			size := cap(p.messages) * int(unsafe.Sizeof(Message{}))
			p.size += size
			r.bytes += size
		}
	})
	return p.messages, p.decodeErr
}

// evictLocked evicts cached responses, oldest first, as long as shouldEvict returns true.
func (r *pullCache) evictLocked(shouldEvict func(*sharedPull) bool) {
	for len(r.cached) > 0 && shouldEvict(r.cached[0]) {
		p := r.cached[0]
		r.cached[0] = nil
		r.bytes -= p.size
		p.size = 0
		r.removeLocked(p)
		r.cached = r.cached[1:]
		if len(r.cached) == 0 {
			r.cached = nil
		}
	}
}

// tidy evicts the responses that are older than pullCacheTTL.
func (r *pullCache) tidy(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.evictLocked(func(p *sharedPull) bool { return now.Sub(p.arrived) > pullCacheTTL })
}

// Tidy evicts expired pull responses from the cache. It is called about once per second.
func (l *Logs) Tidy(now time.Time) { l.pulls.tidy(now) }
