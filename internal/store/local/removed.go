package local

import "math"

// A bridge or webhook that is missing from the configuration keeps collecting messages, in case
// that was a mistake. Nobody was promised those messages, so they give way to publishers and to all
// other pending messages. The backlog from before the removal stays.

// dropRemoved deletes what the removed consumers have collected, and reports whether that freed any
// space. last is a survey of the whole store. It deletes all of it, because each attempt needs two
// such surveys.
func (s *Store) dropRemoved(last *survey, e effort) (freed bool, err error) {
	if len(last.removed) == 0 || !s.canReportDrops() {
		return false, nil
	}
	found, err := s.surveyWith(&survey{omitsRemoved: true}, s.droppable(), true)
	if err != nil {
		return false, err
	}
	if freed, err = s.rewriteKept(found, e); err != nil {
		return freed, err
	}
	n, _ := s.plan(found.segments, math.MaxInt64, e)
	return freed || n > 0, s.dropSegments(found, n)
}

func (s *Store) canReportDrops() bool {
	events := s.events.Load()
	return !s.opts.AwaitStart || events != nil && events.Dropped != nil
}
