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
	checkInterval = 3 * time.Second
	checkTimeout  = 3 * time.Second // timeout of one request
	// Interval between clock checks, which are expensive; see remoting.Client.BrokerRuntime.
	clockCheckInterval = 10 * time.Minute
	clockRetryInterval = time.Minute // delay before a failed clock check is retried
	maxClockSkew       = time.Minute // clock difference that is reported as a problem
	typeCheckInterval  = time.Minute // interval between checks of one topic's message type
	maxTypeChecks      = 32          // number of topics whose type is checked in one round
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
	for wait := 250 * time.Millisecond; c.Context.Err() == nil; wait = min(2*wait, checkInterval) {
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
		if h.failures > 1 || !h.answered {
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
	h.answered, h.failures = true, 0
	h.hasTopicTypes = !strings.HasPrefix(version, "V4")
	t.resolve(brokerUnreachable, h.addr)
	if passed := time.Since(h.clockAsked); passed >= clockCheckInterval || (passed >= clockRetryInterval && !h.clockKnown.Load()) {
		h.clockAsked = time.Now()
		h.clockKnown.Store(false)
		c.cluster.Tasks.Go(func() { c.checkClock(b, h) })
	}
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
	words := strings.Fields(state["runtime"])
	if len(words) != 10 {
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
	now, left := time.Now(), maxTypeChecks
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
	case conf.MessageType == "" || conf.MessageType == "NORMAL" || conf.MessageType == "MIXED" || conf.MessageType == "UNSPECIFIED":
		c.cluster.opts.Problems.resolve(typeNotNormal, topic)
	default:
		c.cluster.opts.Problems.report(typeNotNormal, topic, "", "topic", topic, "type", conf.MessageType,
			"broker", b.Name, "address", b.Addr())
	}
	return true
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
		if b.Addrs[0] != "" {
			c.opts.Problems.resolve(noBroker, where)
			return
		}
	}
	c.opts.Problems.report(noBroker, where, "")
}
