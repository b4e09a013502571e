package server

import (
	"errors"
	"fmt"
	"time"
)

// Ready returns nil if every listener would accept a new client right now. Otherwise, the error
// gives the reason.
func (s *Server) Ready() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.stopping:
		return errors.New("the server is stopping")
	case !s.started:
		return errors.New("the server has not started")
	case len(s.conns)-s.overLimit >= s.connLimitLocked():
		return s.LargestUser().Attach(fmt.Errorf("the maxConn limit of %d connections has been reached", s.connLimitLocked()))
	case s.isOutOfMemory():
		return s.opts.Memory.LargestUser().Attach(errors.New("the memory in use is close to memoryLimit"))
	}
	for _, l := range s.listeners {
		if err := l.acceptError(); err != nil {
			return err
		}
	}
	return nil
}

// acceptFailure is the most recent accept error of a listener.
type acceptFailure struct {
	at  time.Time
	err error
}

// acceptError returns the error that currently prevents l from accepting connections, or nil. A
// failing accept is retried at least once per maxAcceptBackoff, whereas a working accept blocks
// until the next client connects. If no error has occurred recently, the listener has therefore
// recovered.
func (l *listener) acceptError() error {
	f := l.failed.Load()
	if f == nil || time.Since(f.at) > 2*maxAcceptBackoff {
		return nil
	}
	return fmt.Errorf("%s listener %s cannot accept connections: %w", l.name, l.Addr(), f.err)
}
