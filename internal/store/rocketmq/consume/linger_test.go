package consume

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// LeaveIdle holds no lock while it searches the stored sessions, so an idle topic can be watched or
// removed in the meantime.
func TestIdleTopicChangesDuringTheSearch(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*Source, *topicTail)
		isTailed  bool
	}{
		"its setup fails":        {func(s *Source, f *topicTail) { s.tail.removeTopic(s, f) }, false},
		"a watch begins":         {func(s *Source, _ *topicTail) { s.tail.countWatch("t/a", 1, 0) }, true},
		"a watch comes and goes": {func(s *Source, _ *topicTail) { s.tail.getOrAddTopic(s, "t", 0) }, true},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			source := New(Options{Cluster: &cluster.Cluster{Context: t.Context()}})
			source.index.Store(new(index.Index)) // without an index, there is no search
			f, _ := source.tail.getOrAddTopic(source, "t", 0)
			close(f.ready)
			source.opts.EachSubscription = func(func(*store.Subscription) bool) { c.meanwhile(source, f) }

			source.LeaveIdle(time.Now())
			source.LeaveIdle(time.Now().Add(2 * Linger))
			if got := source.IsTailing("t"); got != c.isTailed {
				t.Errorf("IsTailing = %t, want %t", got, c.isTailed)
			}
		})
	}
}
