package store

// Prefetcher is implemented by a store whose Get takes a round trip.
type Prefetcher interface {
	// Prefetch starts to read the record at p, so that a Get in the next few seconds need not wait.
	// It does not block, and may have no effect.
	Prefetch(p Position)
}
