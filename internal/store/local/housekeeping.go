package local

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

// housekeep is the housekeeping goroutine. It triggers periodic syncs, flushes the view, detects
// clock jumps and deletes expired retained messages.
func (s *Store) housekeep() {
	check := syncutil.NewTicker(s.opts.CheckInterval)
	defer check.Stop()
	var lazy <-chan time.Time
	if s.opts.NoSync {
		t := syncutil.NewTicker(s.opts.FlushInterval)
		defer t.Stop()
		lazy = t.C
	}
	swept := "" // key at which the sweep of retained messages continues
	for {
		select {
		case <-s.stop:
			if s.failure.get() == nil {
				_ = s.saveClock() // without it, startup resumes from the last record
			}
			return
		case <-lazy:
			s.request(requestSync)
		case <-s.flushes:
			s.flushView()
		case <-check.C:
			if err := s.checkClock(); err != nil {
				s.fail("record a clock jump", err) //nolint:errcheck // fail records the error
			}
			swept = s.sweepRetained(swept)
		}
	}
}

// flushSoon schedules a flush of the view, which limits how much of the log has to be replayed
// after a crash.
func (s *Store) flushSoon() {
	syncutil.Wake(s.flushes)
}

func (s *Store) flushView() {
	if err := s.view.flush(); err != nil {
		s.fail("flush the view", err) //nolint:errcheck // fail records the error
	}
}
