package retained

import "github.com/cespare/xxhash/v2"

// seenTopics is a Bloom filter of the topics that a queue has read since it was empty.
//
// Most records that a new node reads are the first of their topic. Looking one up searches every
// level of the database in vain, which gets slower as the view outgrows its cache. Pebble's own
// filters do not prevent that, because they compete for the same cache.
type seenTopics []uint64

// newSeenTopics returns the filter for one queue. Together, the filters add an eighth to the view's
// memory until their queues have caught up.
func newSeenTopics(o *Options) seenTopics {
	const wordBytes = 8
	return make(seenTopics, max(1, o.ViewBytes/8/wordBytes/int64(o.Queues)))
}

// add notes a topic, and reports whether it is certainly new. A nil filter is never certain.
func (s seenTopics) add(topic string) (isNew bool) {
	if s == nil {
		return false
	}

	// The lowest bits of the hash select the queue, so they are the same for all of its topics.
	hash := xxhash.Sum64String(topic)
	word := &s[(hash>>32)%uint64(len(s))]
	bits := uint64(1)<<(hash>>14&63) | 1<<(hash>>20&63) | 1<<(hash>>26&63)
	isNew = *word&bits != bits
	*word |= bits
	return isNew
}
