//go:build long

package cluster

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/changelog"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Of two brokers one is killed and comes back. Topics move to the other one, in no order from there on; sessions that stand on it wait for it.
func TestOneBrokerKilled(t *testing.T) {
	cluster := rocketmqtest.Start(t, rocketmqtest.Options{Version: rocketmqtest.V540, SyncFlush: true, Brokers: 2})
	o := nodeOptions(cluster, nil, "queueFailover=3s")
	o.Errors = true // what was under way to the killed broker is refused, since it may be there
	c := newCrowd(t, addresses(startNodes(t, 3, o)))
	c.ordered = false
	c.populate("brokers", 4, 4)
	c.publish(steady, 1<<30)
	c.progress("at first", 10)
	served := c.standOn(0) // sessions that stand on the other broker cannot begin a connection while it is away, and QoS 2 waits there
	settle := c.restless(time.Second, served)
	testutil.Must(t, cluster.Broker(1).Kill())
	c.progressOf(streamsOf(served), "with one broker", 20)
	testutil.Must(t, cluster.Broker(1).Start())
	c.progress("with both", 10)
	settle()
	c.quiet()
	refused := 0
	for _, s := range c.streams {
		_, _, n := s.count()
		refused += n
	}
	t.Logf("%d messages were refused while their topics moved", refused)
	c.report()
}

// standOn is the sessions that stand on a broker: of two, each has eight queues of the sessions' changelog, the first one's come first.
func (c *crowd) standOn(broker int) (some []*roamer) {
	for _, r := range c.roamers {
		if changelog.QueueOf(r.id, 16)/8 == broker {
			some = append(some, r)
		}
	}
	return some
}

// streamsOf is what those of some sessions publish that do.
func streamsOf(some []*roamer) (all []*stream) {
	for _, r := range some {
		if w, ok := r.role.(*writer); ok {
			all = append(all, w.stream)
		}
	}
	return all
}
