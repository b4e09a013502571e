package consume

import (
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// A queue whose tailer is still looking for its start offset may hold the oldest message.
func TestOrderingWaitsForTailersToBegin(t *testing.T) {
	o := newOrdering(nil, new(atomic.Bool))
	early, late, stuck := o.join(&cluster.Queue{}), o.join(&cluster.Queue{}), o.join(&cluster.Queue{})
	expectBound := func(when string, want int64) {
		t.Helper()
		if below, unknown := o.findBoundLocked(early, 200); below != want || len(unknown) > 0 {
			t.Errorf("%s: may deliver below %d with %d unknown queues, want %d", when, below, len(unknown), want)
		}
	}
	o.read(early, 1, []int64{200})
	expectBound("before the other tailers begin", 0)
	o.read(late, 1, []int64{100})
	expectBound("while one tailer has not begun", 0)
	o.giveUpLocked(early, 200)
	expectBound("after giving up on it", 100)
	o.read(stuck, 1, []int64{50})
	expectBound("after it has begun", 50)
}
