package cluster

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A broker that is busy is asked for its clock once, however often it is asked whether it answers: each question costs it a good part of a second then.
func TestClockIsAskedForSeldom(t *testing.T) {
	p := testkit.StartPeer(t)
	p.AddTopic("t", 1)
	const askClock, askOffset = 28, 30
	p.On(func(r *remotingtest.Request) bool { return r.Code == askClock }) // no answer
	c := openCluster(t, p.Server.Addr(), Options{ProbeTopic: "t", RouteInterval: time.Hour})
	c.Tasks.Go(c.WatchTroubles)
	testutil.Eventually(t, "the broker is asked whether it answers", func() bool { return p.Asked[askOffset].Load() >= 4 })
	if n := p.Asked[askClock].Load(); n != 1 {
		t.Errorf("the broker was asked for its clock %d times", n)
	}
}
