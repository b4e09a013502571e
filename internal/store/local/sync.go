package local

import "time"

// Sync waits until the records that have been acknowledged would survive a power loss. That takes
// time only with Options.NoSync.
func (s *Store) Sync() error {
	const pollInterval = 5 * time.Millisecond
	for end := s.next.Load(); s.writer.durable.Load() < end; {
		s.request(requestSync) // it is ignored while an earlier sync is running
		select {
		case <-s.failure.done:
			return s.Err()
		case <-time.After(pollInterval):
		}
	}
	return nil
}
