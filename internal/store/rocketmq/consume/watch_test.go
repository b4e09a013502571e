package consume

import (
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A topic that is no longer tailed is remembered only until its tailers have finished.
func TestStoppedTopicIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := &Source{cluster: &cluster.Cluster{Context: t.Context()}}
		source.tail.init()
		f, _ := source.tail.getOrAddTopic(source, "t", 0)
		close(f.ready)
		finish := make(chan struct{})
		f.running.Go(func() { testutil.Hold(t, finish) })
		source.tail.removeTopic(source, f)
		testutil.WhenIdle(t, "a successor would wait for the tailer", func() bool { return source.tail.stopped["t"] == f })
		close(finish)
		testutil.WhenIdle(t, "the topic is forgotten", func() bool { return len(source.tail.stopped) == 0 })
	})
}

// A topicTail that is stopped while it waits for its predecessor passes that wait on.
func TestSuccessorWaitsForAllStoppedTailers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := &Source{cluster: &cluster.Cluster{Context: t.Context()}}
		source.tail.init()
		finish := make(chan struct{})
		var last *topicTail
		for generation := range 3 {
			f, _ := source.tail.getOrAddTopic(source, "t", 0)
			if generation == 0 {
				f.running.Go(func() { testutil.Hold(t, finish) })
			}
			go func() {
				f.awaitPrevious()
				close(f.ready)
			}()
			source.tail.removeTopic(source, f)
			synctest.Wait()
			last = f
		}

		select {
		case <-last.ready:
			t.Error("tailing has begun while the first tailer is running")
		default:
		}
		close(finish)
		testutil.Receive(t, last.ready)
	})
}
