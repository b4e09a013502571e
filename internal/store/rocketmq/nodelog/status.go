package nodelog

import (
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// sendStatus holds the result of a Writer's latest send request.
type sendStatus struct {
	mu       sync.Mutex
	inFlight bool
	status   remoting.SendStatus
	err      error
	waiting  []func(remoting.SendStatus, error) // at most one for each record that has been sent
}

// AwaitStatus reports whether the records that have been sent so far are as durable as the broker
// is configured to make them. Reading a record back does not show that, because a broker serves
// messages before it has flushed or replicated them. It does both in order, so the status of the
// latest request covers all earlier ones. done may run on any goroutine, and must not block.
func (w *Writer) AwaitStatus(done func(remoting.SendStatus, error)) {
	s := &w.status
	s.mu.Lock()
	inFlight, status, err := s.inFlight, s.status, s.err
	if inFlight {
		s.waiting = append(s.waiting, done)
	}
	s.mu.Unlock()
	if !inFlight {
		done(status, err)
	}
}

func (s *sendStatus) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight = true
}

func (s *sendStatus) end(status remoting.SendStatus, err error) {
	s.mu.Lock()
	waiting := s.waiting
	s.inFlight, s.status, s.err, s.waiting = false, status, err, nil
	s.mu.Unlock()
	for _, done := range waiting {
		done(status, err)
	}
}
