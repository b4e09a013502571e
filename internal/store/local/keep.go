package local

import (
	"time"
)

// keep is the housekeeper's goroutine: lazy syncs, flushes of the view, and retained messages that have expired.
func (s *Store) keep() {
	check := time.NewTicker(s.opts.CheckInterval)
	defer check.Stop()
	var lazy <-chan time.Time
	if s.opts.NoSync {
		t := time.NewTicker(s.opts.FlushInterval)
		defer t.Stop()
		lazy = t.C
	}
	swept := "" // retained messages up to there
	for {
		select {
		case <-s.stop:
			return
		case <-lazy:
			s.ask(wantSync)
		case <-s.flushes:
			s.flushView()
		case <-check.C:
			if err := s.noteJump(s.clock.detectJump()); err != nil {
				s.fail("note that the clock was set", err) //nolint:errcheck // it is the failure itself
			}
			swept = s.sweepRetained(swept)
		}
	}
}

// flushSoon has the view flushed, so that little of the log has to be replayed after a crash.
func (s *Store) flushSoon() {
	select {
	case s.flushes <- struct{}{}:
	default:
	}
}

func (s *Store) flushView() {
	if err := s.view.flush(); err != nil {
		s.fail("flush the view of sessions", err) //nolint:errcheck // it is the failure itself
	}
}
