package bridge

// continuePrune shows one page of the local retained messages to the mirror, which forgets the
// topics that are on no page. See mirror/prune.go.
func (r *relay) continuePrune() {
	sc := &r.resync.prune
	if sc.rule >= len(r.config.Rules) {
		for name := range r.outbox.changes {
			r.mirror.Keep(name)
		}
		r.mirror.Prune()
		*sc = scan{}
		return
	}
	recs, next, err := r.Session.FindRetained(r.config.Rules[sc.rule].localFilter(), sc.after)
	if err != nil {
		return // the next tick tries again
	}
	for i := range recs {
		r.mirror.Keep(recs[i].Topic)
	}
	sc.after = next
	if next == "" {
		sc.rule++
	}
	r.wakeAt(r.now)
}
