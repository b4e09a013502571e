package session

import "github.com/rocketmqtt/rocketmqtt/internal/store"

const (
	// prefetchedResends is the number of resends that are read from the store concurrently.
	prefetchedResends = 16
	// Larger messages are read one by one, because the store's cache would evict them unused.
	maxPrefetchedPayload = 64 << 10
)

// prefetchAfter lets the store read the resends that follow rec, which has just been read. No new
// message is sent until all resends have been, so a round trip for each message of a full send
// window would stall the session, for minutes if the store is slow.
func (r *resender) prefetchAfter(rec *store.Record) {
	prefetcher, ok := r.out.env.opts.Store.(store.Prefetcher)
	if !ok || len(rec.Payload) > maxPrefetchedPayload {
		return
	}
	for _, at := range r.nextToPrefetch() {
		prefetcher.Prefetch(at)
	}
}

// nextToPrefetch returns the next batch once the previous one has been read. Its count can be off
// after an acknowledgment or a retry, which only costs some round trips.
func (r *resender) nextToPrefetch() (batch []store.Position) {
	r.out.mu.Lock()
	defer r.out.mu.Unlock()
	s := r.state.p
	if s == nil {
		return nil
	}
	if s.prefetched > 1 {
		s.prefetched--
		return nil
	}
	for _, e := range s.queue[:min(len(s.queue), prefetchedResends)] {
		if !e.Released {
			batch = append(batch, e.At)
		}
	}
	s.prefetched = len(batch)
	return batch
}
