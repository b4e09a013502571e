package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A busy broker is asked for its clock only once, however often its health is checked, because each
// clock request costs such a broker a large fraction of a second.
func TestClockIsCheckedRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		p.AddTopic("t", 1)
		const askClock, askOffset = 28, 30
		// Never respond to the clock request.
		p.On(func(r *remotingtest.Request) bool { return r.Code == askClock })
		c := openCluster(t, p.Server.Addr(), Options{ProbeTopic: "t", RouteInterval: time.Hour})
		c.Tasks.Go(c.WatchProblems)
		testutil.Eventually(t, "the broker's health is checked repeatedly", func() bool { return p.RequestCount[askOffset].Load() >= 4 })
		if n := p.RequestCount[askClock].Load(); n != 1 {
			t.Errorf("the broker's clock was requested %d times, want 1", n)
		}
	})
}
