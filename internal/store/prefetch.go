package store

// Prefetcher is implemented by a store whose Get takes a round trip.
type Prefetcher interface {
	// Prefetch starts to read the record at p, so that a Get in the next few seconds need not wait.
	// It does not block, and may have no effect.
	Prefetch(p Position)
}

const (
	// LookaheadSize is the number of records that a Lookahead has the store read concurrently.
	LookaheadSize = 16
	// MaxLookaheadPayload is the size above which records are read one by one, because the store's
	// cache would evict them unused.
	MaxLookaheadPayload = 64 << 10
)

// Lookahead decides what to prefetch for a caller that reads a list of records with Get. Newer
// messages wait for such a list, so a round trip for each message of a full send window would stall
// a subscriber, for minutes if the store is slow. The zero value is ready to use.
type Lookahead struct {
	// The number of prefetched records that have yet to be read. It can be off if the list changes,
	// which only costs some round trips.
	unread int
}

// After notes that rec has been read, and that left records follow it in the list. It returns how
// many of them to prefetch now.
func (l *Lookahead) After(rec *Record, left int) int {
	l.unread = min(l.unread-1, left)
	if l.unread > 0 || len(rec.Payload) > MaxLookaheadPayload {
		return 0
	}
	l.unread = min(left, LookaheadSize)
	return l.unread
}
