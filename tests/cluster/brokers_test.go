//go:build long

package cluster

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// One of two brokers is killed and restarted. Topics fail over to the other broker, after which
// order is no longer guaranteed. Sessions that are stored on the killed broker wait for it to
// return.
func TestOneBrokerKilled(t *testing.T) {
	cluster := rocketmqtest.Start(t, rocketmqtest.Options{SyncFlush: true, Brokers: 2})
	o := nodeOptions(cluster, nil, "queueFailover=3s")
	// Messages in flight to the killed broker are refused, because it may have stored them.
	o.AllowErrors = true
	c := newWorkload(t, addresses(startNodes(t, 3, o)))
	c.ordered = false
	c.populate("brokers", 4, 4)
	c.publish(publishInterval, 1<<30)
	c.awaitProgress("initially", 10)
	// Only the sessions on the surviving broker move. The others cannot connect or complete QoS 2
	// handshakes while their broker is unavailable.
	served := c.sessionsOnBroker(0)
	stopMoving := c.moveRandomly(time.Second, served)
	testutil.Must(t, cluster.Broker(1).Kill())
	c.awaitProgressOf(streamsOf(served), "with one broker", 20)
	testutil.Must(t, cluster.Broker(1).Start())
	c.awaitProgress("with both brokers", 10)
	stopMoving()
	c.drain()
	refused := 0
	for _, s := range c.streams {
		_, _, n := s.count()
		refused += n
	}
	t.Logf("%d messages were refused while their topics failed over", refused)
	c.report()
}

// sessionsOnBroker returns the sessions that are stored on the given broker. Each of the two
// brokers has eight queues of the session log, and the first broker's queues come first.
func (c *workload) sessionsOnBroker(broker int) (selected []*roamer) {
	for _, r := range c.roamers {
		if sessionlog.QueueOf(r.id, 16)/8 == broker {
			selected = append(selected, r)
		}
	}
	return selected
}

// streamsOf returns the streams that the given sessions publish.
func streamsOf(selected []*roamer) (all []*stream) {
	for _, r := range selected {
		if w, ok := r.role.(*writer); ok {
			all = append(all, w.stream)
		}
	}
	return all
}
