package retain

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

// RocketMQ stores records faster than a view applies them. Each queue therefore has a window for
// this node's records that are written but not applied, and publishers wait while it is full. The
// records of other nodes only make the window smaller, so a few publishes get through at once even
// during another node's burst or a rebuild.

const (
	// fullWindow is in records. With eight queues, it is about half a second of work for one core.
	fullWindow = 2048
	// smallWindow applies above targetLag, because the windows of all nodes add up in each view.
	smallWindow = 128
	targetLag   = 500 * time.Millisecond
	// A large record counts once more for each recordWeightBytes.
	recordWeightBytes = 4 << 10

	// maxPace limits the wait of one publish, because the client's acknowledgments and the end of
	// its connection wait behind it.
	maxPace = 5 * time.Second

	minPacePoll = 2 * time.Millisecond
	maxPacePoll = 100 * time.Millisecond
)

// MustPaceRetained implements store.RetainedView.
func (l *Messages) MustPaceRetained(topic, user string) bool {
	if l == nil {
		return false
	}
	lag, own := l.queues[l.view.QueueOf(topic)].Backlog()
	return own >= fullWindow || (own >= smallWindow && lag > targetLag) || l.view.IsWindowFull(user)
}

// PaceRetained implements store.RetainedView. It polls, so that the publishers do not all resume at
// the same moment.
func (l *Messages) PaceRetained(topic, user string, keepWaiting func() bool) {
	l.opts.Stats.RetainedPaced.Add(1)
	deadline := time.Now().Add(maxPace)
	for poll := minPacePoll; keepWaiting() && l.MustPaceRetained(topic, user); poll = min(2*poll, maxPacePoll) {
		if !syncutil.SleepWithin(l.ctx, poll, deadline) {
			return
		}
	}
}
