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

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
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
	// toleratedFailures is how many checks in a row may fail without a report, so that a single
	// lost connection does not raise a problem.
	toleratedFailures = 1

	// Interval between clock checks, which are expensive; see remoting.Client.BrokerRuntime.
	clockCheckInterval = 10 * time.Minute
	// clockRetryInterval is the delay before a failed clock check is retried. It is still long,
	// because the account may simply lack the permission.
	clockRetryInterval = time.Minute
	// maxClockSkew is the clock difference that is reported as a problem. It is far above the error
	// of the measurement, which includes the request's latency and a second of rounding.
	maxClockSkew = time.Minute

	// typeCheckInterval is the interval between checks of one topic's message type. Only an
	// operator changes the type, so this is rare.
	typeCheckInterval = time.Minute
	// maxTypeChecks is the number of topics whose type is checked in one round. These checks run
	// one after another, and delay the next check of the brokers.
	maxTypeChecks = 32
)

// checker detects problems that do not show up in RocketMQ's responses to ordinary requests. It
// runs on one goroutine, which starts while the store is opening and ends when the store closes. It
// checks the brokers in parallel.
type checker struct {
	cluster *Cluster
	health  map[*Broker]*health
	checked map[string]time.Time // when each topic's message type was last checked

	sharedPulls int64 // at the last warning
}

// health is the checker's state for one broker.
type health struct {
	addr          string // address at which the broker is checked
	answered      bool   // whether the broker has ever responded at this address
	failures      int    // number of consecutive failed checks
	hasTopicTypes bool   // whether the broker is 5.x, where topics have a message type

	clockAsked time.Time   // when the broker's clock was last requested
	clockKnown atomic.Bool // whether that clock request succeeded
}

// WatchProblems periodically checks for problems that RocketMQ's ordinary responses do not reveal,
// until the store closes.
func (c *Cluster) WatchProblems() {
	k := checker{cluster: c, health: map[*Broker]*health{}, checked: map[string]time.Time{}}
	for wait := firstCheckInterval; c.Context.Err() == nil; wait = min(2*wait, checkInterval) {
		// What is known about a broker applies only to the address at which it was checked.
		masters := slices.DeleteFunc(c.Masters(), (*Broker).IsRetired)
		addrs := map[string]bool{}
		for _, b := range masters {
			addr := b.Addr()
			addrs[addr] = true
			if h := k.health[b]; h == nil || h.addr != addr {
				k.health[b] = &health{addr: addr}
			}
		}

		ForEachParallel(masters, func(b *Broker) { k.checkBroker(b, k.health[b]) })
		k.checkTopicTypes()
		k.checkSharedPulls()
		c.opts.Problems.resolveOld(addrs)

		syncutil.Sleep(c.Context, wait)
	}
}

// checkBroker checks that a broker responds, and occasionally checks its clock. A broker that has
// never responded at its address is reported as unreachable at once; any other broker is reported
// after two failed checks.
func (c *checker) checkBroker(b *Broker, h *health) {
	t := c.cluster.opts.Problems
	ctx, cancel := context.WithTimeout(c.cluster.Context, checkTimeout)
	defer cancel()

	version, err := c.cluster.Client.BrokerVersion(ctx, h.addr, c.cluster.opts.ProbeTopic)
	switch {
	case c.cluster.Context.Err() != nil:
		return
	case err != nil:
		c.cluster.NoteFailure(b, err)
		h.failures++
		if h.failures > toleratedFailures || !h.answered {
			hint := hintFor(err)
			if hint == "" && c.cluster.Client.IsProxied() {
				hint = "check that the proxy and the broker are running, and that the proxy can reach the broker"
			}
			t.report(brokerUnreachable, h.addr, hint, "broker", b.Name, "address", h.addr, "err", err)
		}
		return
	}

	if h.failures > 0 { // The broker may have restarted with a different clock.
		h.clockAsked = time.Time{}
	}
	h.answered = true
	h.failures = 0
	h.hasTopicTypes = !strings.HasPrefix(version, "V4")
	t.resolve(brokerUnreachable, h.addr)

	if h.isClockCheckDue() {
		h.clockAsked = time.Now()
		h.clockKnown.Store(false)
		c.cluster.Tasks.Go(func() { c.checkClock(b, h) })
	}
}

// isClockCheckDue reports whether the last clock check is old, or has failed a while ago.
func (h *health) isClockCheckDue() bool {
	passed := time.Since(h.clockAsked)
	if passed >= clockCheckInterval {
		return true
	}
	return passed >= clockRetryInterval && !h.clockKnown.Load()
}

// checkClock compares a broker's clock with this node's clock.
func (c *checker) checkClock(b *Broker, h *health) {
	state, err := c.cluster.Client.BrokerRuntime(c.cluster.Context, h.addr)
	if err != nil {
		return // The account may lack permission, or the broker may be busy.
	}
	h.clockKnown.Store(true)

	found, err := clockOf(state)
	if err != nil {
		return // This broker version uses a different format.
	}

	t := c.cluster.opts.Problems
	if ahead := found.Sub(c.cluster.opts.Clock()); ahead.Abs() >= maxClockSkew {
		t.report(clockSkewed, h.addr, "", "broker", b.Name, "address", h.addr, "ahead", ahead.Round(time.Minute))
	} else {
		t.resolve(clockSkewed, h.addr)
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
			c.cluster.opts.Problems.resolve(typeNotNormal, topic)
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
	if h := c.health[b]; h == nil || !h.answered || h.failures > 0 {
		return false
	} else if !h.hasTopicTypes {
		return true
	}

	ctx, cancel := context.WithTimeout(c.cluster.Context, checkTimeout)
	defer cancel()
	conf, err := c.cluster.Client.TopicConfig(ctx, b.Addr(), topic)
	switch {
	case err != nil:
		return false
	case acceptsNormalMessages(conf.MessageType):
		c.cluster.opts.Problems.resolve(typeNotNormal, topic)
	default:
		c.cluster.opts.Problems.report(typeNotNormal, topic, "", "topic", topic, "type", conf.MessageType,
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
		c.opts.Problems.report(noNamesrv, where, hintFor(err), "err", err)
		return
	}
	c.opts.Problems.resolve(noNamesrv, where)
	if err != nil {
		return
	}

	for _, b := range info.Brokers {
		if b.Addrs[masterID] != "" {
			c.opts.Problems.resolve(noBroker, where)
			return
		}
	}
	c.opts.Problems.report(noBroker, where, "")
}
