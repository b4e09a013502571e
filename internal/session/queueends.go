package session

import (
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// queueEnds remembers one end offset per queue. When a node fails during a RocketMQ outage, all of
// its sessions need the ends of the same queues afterwards. A search for each of them would delay
// their backlogs. The zero value is ready to use.
type queueEnds struct {
	mu  sync.Mutex // a leaf
	all map[store.Queue]queueEnd
}

type queueEnd struct {
	offset int64
	asOf   int64 // Unix milliseconds
}

// endAfter returns an offset that follows every message that q had at the given time, in Unix
// milliseconds. It may block on the store.
func (e *env) endAfter(q store.Queue, ms int64) (int64, error) {
	ends := &e.ends
	ends.mu.Lock()
	end := ends.all[q]
	ends.mu.Unlock()
	if end.asOf > ms {
		return end.offset, nil
	}
	now := e.now()
	offset, err := e.opts.Store.At(q, now+store.ClockSkew)
	if err != nil {
		return 0, err
	}
	ends.mu.Lock()
	defer ends.mu.Unlock()
	if ends.all == nil {
		ends.all = map[store.Queue]queueEnd{}
	}
	ends.all[q] = queueEnd{offset, now}
	return offset, nil
}
