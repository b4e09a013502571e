package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// checkInterval is the time between rounds of checks. A round costs one small request per
	// broker, so problems can appear and clear within seconds.
	checkInterval = 3 * time.Second
	// firstCheckInterval doubles until it reaches checkInterval. The first rounds follow quickly,
	// because the brokers may not be known yet while the store is opening.
	firstCheckInterval = 250 * time.Millisecond
	// checkTimeout is the timeout of one request. The request needs no disk, so a broker that takes
	// this long is not merely busy.
	checkTimeout = 3 * time.Second

	// Interval between clock checks, which are expensive; see remoting.Client.BrokerRuntime.
	clockCheckInterval = 10 * time.Minute
	// clockRetryInterval is the delay before a failed clock check is retried. It is still long,
	// because the account may simply lack the permission.
	clockRetryInterval = time.Minute
	// MaxClockSkew is the clock difference that is reported as a problem. It is far above the error
	// of the measurement, which includes the request's latency and a second of rounding.
	MaxClockSkew = time.Minute

	// typeCheckInterval is the interval between checks of one topic's message type. Only an
	// operator changes the type, so this is rare.
	typeCheckInterval = time.Minute
	// maxTypeChecks is the number of topics whose type is checked in one round. These checks run
	// one after another, and delay the next check of the brokers.
	maxTypeChecks = 32
)

// checker detects problems that do not show up in RocketMQ's responses to ordinary requests. It
// runs on one goroutine, which starts while the store is opening and ends when the store closes.
type checker struct {
	cluster *Cluster
	clocks  map[*Broker]*clockCheck
	checked map[string]time.Time // when each topic's message type was last checked

	sharedPulls int64 // at the last warning
}

// clockCheck is the last request for a broker's clock.
type clockCheck struct {
	asked    store.ClockReading // of the system clock
	answered atomic.Bool
}

// WatchProblems periodically checks for problems that RocketMQ's ordinary responses do not reveal,
// until the store closes.
func (c *Cluster) WatchProblems() {
	k := checker{cluster: c, clocks: map[*Broker]*clockCheck{}, checked: map[string]time.Time{}}
	for wait := firstCheckInterval; c.Context.Err() == nil; wait = min(2*wait, checkInterval) {
		var addrs []string
		for _, b := range slices.DeleteFunc(c.Masters(), (*Broker).IsRetired) {
			addrs = append(addrs, b.Addr())
			k.checkBroker(b)
		}
		k.checkTopicTypes()
		k.checkSharedPulls()
		expireProblems(c.opts.Problems, addrs)

		syncutil.Sleep(c.Context, wait)
	}
}

// checkBroker has a broker pinged, so that its judge has evidence even without traffic, and
// occasionally checks its clock.
func (c *checker) checkBroker(b *Broker) {
	b.update(func(j *judge, now time.Time) { j.verify(pings, now) })

	now := store.ClockReading{Time: c.cluster.SystemTime(), At: time.Now()}
	if j := b.snapshot(); j.isAnswering() && c.clocks[b].isOutdated(j, now) {
		check := &clockCheck{asked: now}
		c.clocks[b] = check
		c.cluster.Tasks.Go(func() { c.checkClock(b, check) })
	}
}

// isOutdated reports whether the check, which may be nil, has to be repeated.
func (k *clockCheck) isOutdated(j *judge, now store.ClockReading) bool {
	switch {
	case k == nil, now.HasStepped(k.asked):
		return true
	case j.movedAt.After(k.asked.At), j.of[pings].recoveredAt.After(k.asked.At):
		return true // The broker may have restarted with a different clock.
	case k.answered.Load():
		return time.Since(k.asked.At) >= clockCheckInterval
	}
	return time.Since(k.asked.At) >= clockRetryInterval
}

// SystemTime returns the time of this node's system clock, which may be wrong.
func (c *Cluster) SystemTime() time.Time { return c.opts.Clock() }

// checkClock compares a broker's clock with this node's clock.
func (c *checker) checkClock(b *Broker, check *clockCheck) {
	addr := b.Addr()
	state, err := c.cluster.Client.BrokerRuntime(c.cluster.Context, addr)
	if err != nil {
		return // The account may lack permission, or the broker may be busy.
	}
	check.answered.Store(true)

	found, err := clockOf(state)
	if err != nil {
		return // This broker version uses a different format.
	}

	t := c.cluster.opts.Problems
	if ahead := found.Sub(c.cluster.SystemTime()); ahead.Abs() >= MaxClockSkew {
		raise(t, health.RocketMQClockSkewed, addr, "", "broker", b.Name, "address", addr, "ahead", ahead.Round(time.Minute))
	} else {
		t.Clear(health.RocketMQClockSkewed, addr)
	}
}

// clockOf returns a broker's current time, accurate to one second. The broker reports the start
// time of its store and its uptime, the latter in the form "[ 1,234 days, 5 hours, 6 minutes, 7
// seconds ]" (StoreStatsService.getRuntimeInfo).
func clockOf(state map[string]string) (time.Time, error) {
	boot, err := strconv.ParseInt(state["bootTimestamp"], 10, 64)
	if err != nil {
		return time.Time{}, err
	}

	const runtimeWords = 10 // two brackets, and four numbers with their units
	words := strings.Fields(state["runtime"])
	if len(words) != runtimeWords {
		return time.Time{}, fmt.Errorf("runtime %q has an unexpected format", state["runtime"])
	}

	up := time.Duration(0)
	for i, unit := range []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second} {
		n, err := strconv.ParseInt(strings.ReplaceAll(words[1+2*i], ",", ""), 10, 32)
		if err != nil {
			return time.Time{}, err
		}
		up += time.Duration(n) * unit
	}
	return time.UnixMilli(boot).Add(up), nil
}

// checkTopicTypes checks the message type of a limited number of topics that have not been checked
// recently. A topic that clients only subscribe to may have any type, so it is not checked.
func (c *checker) checkTopicTypes() {
	now := time.Now()
	left := maxTypeChecks
	for _, topic := range c.cluster.opts.ClientTopics() {
		if left == 0 || c.cluster.Context.Err() != nil {
			return
		}
		if now.Sub(c.checked[topic]) < typeCheckInterval {
			continue
		}

		r := c.cluster.KnownTopic(topic)
		if r == nil || !r.IsPresent() {
			c.cluster.opts.Problems.Clear(health.RocketMQTopicNotNormal, topic)
			continue
		}

		if c.checkTopicType(topic, r.Queues()[0].Broker) {
			c.checked[topic] = now
		}
		left--
	}
}

// checkTopicType checks that a topic accepts normal messages. It reports whether the check could be
// completed.
func (c *checker) checkTopicType(topic string, b *Broker) bool {
	if !b.snapshot().isAnswering() {
		return false
	}
	if b.isVersion4.Load() { // Its topics have no type.
		return true
	}

	ctx, cancel := context.WithTimeout(c.cluster.Context, checkTimeout)
	defer cancel()
	conf, err := c.cluster.Client.TopicConfig(ctx, b.Addr(), topic)
	switch {
	case err != nil:
		return false
	case acceptsNormalMessages(conf.MessageType):
		c.cluster.opts.Problems.Clear(health.RocketMQTopicNotNormal, topic)
	default:
		raise(c.cluster.opts.Problems, health.RocketMQTopicNotNormal, topic, "", "topic", topic, "type", conf.MessageType,
			"broker", b.Name, "address", b.Addr())
	}
	return true
}

// acceptsNormalMessages reports whether a topic of the given message type can take the messages of
// devices. The other types are reserved for messages such as ordered or delayed ones.
func acceptsNormalMessages(messageType string) bool {
	switch messageType {
	case "", "NORMAL", "MIXED", "UNSPECIFIED":
		return true
	}
	return false
}

// noteNameServers reports or resolves two problems: that no name server responds, and that no
// broker is registered.
func (c *Cluster) noteNameServers(info remoting.ClusterInfo, err error) {
	const where = "name servers"
	if err != nil && (errors.Is(err, context.Canceled) || c.Context.Err() != nil) {
		return // A canceled request says nothing about the name servers.
	}

	if err != nil && IsUnreachable(err) {
		raise(c.opts.Problems, health.RocketMQNameServersDown, where, hintFor(err), "err", err)
		return
	}
	c.opts.Problems.Clear(health.RocketMQNameServersDown, where)
	if err != nil {
		return
	}

	for _, b := range info.Brokers {
		if b.Addrs[masterID] != "" {
			c.opts.Problems.Clear(health.RocketMQHasNoBroker, where)
			return
		}
	}
	raise(c.opts.Problems, health.RocketMQHasNoBroker, where, "")
}
