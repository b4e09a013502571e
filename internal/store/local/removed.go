package local

import (
	"math"

	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
)

// A bridge or webhook that is missing from the configuration keeps collecting messages, in case
// that was a mistake. Nobody was promised those messages, so they give way to publishers and to all
// other pending messages. The backlog from before the removal stays.

// dropRemoved deletes what the removed consumers have collected, and reports whether that freed any
// space. last is a survey of the whole store. It deletes all of it, because each attempt needs two
// such surveys.
func (r *reclaimer) dropRemoved(last *survey, e space.Effort) (freed bool, err error) {
	if !last.hasRemoved || !r.canReportDrops() {
		return false, nil
	}
	found, err := r.surveyWith(&survey{omitsRemoved: true}, r.log.droppable(), true)
	if err != nil {
		return false, err
	}
	freed, err = r.rewriteKept(found, e)
	if err != nil {
		return freed, err
	}
	n, _ := r.pick(found.segments, math.MaxInt64, e)
	return freed || n > 0, r.dropSegments(found, n)
}

func (r *reclaimer) canReportDrops() bool {
	events := r.surveyor.events.Load()
	return !r.opts.AwaitStart || (events != nil && events.Dropped != nil)
}
