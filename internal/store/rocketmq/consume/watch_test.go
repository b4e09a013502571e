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
		c := &Consumer{cluster: &cluster.Cluster{Context: t.Context()}}
		c.tail.init()
		f, _ := c.tail.getOrAddTopic(c, "t", 0)
		close(f.ready)
		finish := make(chan struct{})
		f.running.Go(func() { testutil.Hold(t, finish) })
		c.tail.removeTopic(c, f)
		testutil.WhenIdle(t, "a successor would wait for the tailer", func() bool { return c.tail.stopped["t"] == f })
		close(finish)
		testutil.WhenIdle(t, "the topic is forgotten", func() bool { return len(c.tail.stopped) == 0 })
	})
}
