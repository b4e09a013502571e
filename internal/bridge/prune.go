package bridge

// continuePrune shows one page of the local retained messages to the mirror, which forgets the
// topics that are on no page. See mirror/prune.go.
func (s *retainedSync) continuePrune() {
	sc := &s.resync.prune
	if sc.rule >= len(s.config.Rules) {
		for name := range s.changes {
			s.mirror.Keep(name)
		}
		s.mirror.Prune()
		*sc = scan{}
		return
	}
	recs, next, err := s.store.FindRetained(s.config.Rules[sc.rule].localFilter(), sc.after)
	if err != nil {
		return // the next tick tries again
	}
	for i := range recs {
		s.mirror.Keep(recs[i].Topic)
	}
	sc.after = next
	if next == "" {
		sc.rule++
	}
	s.wakeAt(s.now)
}
