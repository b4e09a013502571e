package sessionlog

import "time"

// runAbsences keeps a node away until the log has newer snapshots, and lets it return under faults.
// The ordinary steps restart a node too soon for that.
func (s *sim) runAbsences() {
	const absences, steps = 3, 300
	for range absences {
		n := s.nodes[len(s.nodes)-1]
		s.must(n.c.Flush())
		if s.oneIn(2) {
			s.crash(n)
		} else {
			s.stop(n)
		}

		s.nodes = s.nodes[:n.slot]
		for range steps {
			s.step()
		}
		s.resumeAll()
		s.ageLog()
		s.nodes = append(s.nodes, n)

		s.start(n, n.fs, 1)
		s.disturbReturn(n)
		for range steps {
			s.step()
		}
		s.resumeAll()
	}
	s.heal()
}

// ageLog appends enough heartbeats to make a skip worthwhile, and then a snapshot of each queue.
func (s *sim) ageLog() {
	for range 3 * firstWindow / len(s.nodes) {
		s.now = s.now.Add(900 * time.Millisecond)
		s.calm(100*time.Millisecond, true)
	}
	var ends [simQueues]int64
	for q := range ends {
		ends[q] = s.log[q].end()
	}
	s.await("every queue has a new snapshot", func(q int) bool {
		for _, n := range s.nodes {
			n.c.RequireSnapshot(q, ends[q])
		}
		return s.log[q].snapshots.latest.begin >= ends[q]
	})
	for _, n := range s.nodes {
		for q := range ends {
			n.c.RequireSnapshot(q, 0) // a truncation could make the offset unreachable
		}
	}
}

// disturbReturn lets a node reach a random stage of its skip, and then injects a fault.
func (s *sim) disturbReturn(n *simNode) {
	for q := range simQueues {
		stage := []skipStage{skipSearching, skipCopying, skipCopied}[s.rng.IntN(3)]
		for more := true; more; {
			more = s.read(n, q, 1+s.rng.IntN(8)) && n.looksAhead(q) && n.c.queues[q].snapshots.skip.stage < stage
		}
		for range s.rng.IntN(3) {
			s.read(n, q, 1+s.rng.IntN(3))
		}
	}

	switch fault := s.rng.IntN(6); {
	case fault == 0:
		s.must(n.c.Flush())
		s.crash(n)
	case fault == 1:
		n.compared = [simQueues]bool{}
	case fault == 2:
		s.trimToSnapshot()
	case fault == 3 && s.odds.lossy:
		s.truncate()
	case fault == 4 && s.odds.lossy:
		s.trimAnywhere()
	}
}
