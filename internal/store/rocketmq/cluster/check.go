package cluster

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

const (
	checkEvery   = 3 * time.Second
	checkPatient = 3 * time.Second  // for one answer
	clockEvery   = 10 * time.Minute // between two looks at a broker's clock; the answer is dear, see remoting.Client.BrokerRuntime
	clockAgain   = time.Minute      // until a look that failed is made again
	clockMost    = time.Minute      // that clocks may differ
	typeEvery    = time.Minute      // between two looks at the type of a topic
	typesAtOnce  = 32               // topics in one round
)

// checker looks for troubles that RocketMQ's answers to others do not show. It runs from before the store is open until
// it closes, on one goroutine; it looks at brokers side by side.
type checker struct {
	cluster *Cluster
	health  map[*Broker]*health
	checked map[string]time.Time // when each topic's type was looked at
}

// health is what the checker knows of a broker.
type health struct {
	addr     string // where the broker is asked
	answered bool   // the broker has answered at this address
	silent   int    // questions in a row without an answer
	typed    bool   // topics have types there: the broker is of 5.x

	clockAsked time.Time   // when the broker was asked for its clock last
	clockKnown atomic.Bool // and that it has answered
}

// WatchTroubles looks for troubles that RocketMQ's answers do not show, until the store closes.
func (c *Cluster) WatchTroubles() {
	k := checker{cluster: c, health: map[*Broker]*health{}, checked: map[string]time.Time{}}
	for wait := 250 * time.Millisecond; c.Context.Err() == nil; wait = min(2*wait, checkEvery) {
		masters := c.Masters()
		addrs := map[string]bool{}
		for _, b := range masters {
			addr := b.Addr()
			addrs[addr] = true
			if h := k.health[b]; h == nil || h.addr != addr {
				k.health[b] = &health{addr: addr}
			}
		}
		SideBySide(masters, func(b *Broker) { k.checkBroker(b, k.health[b]) })
		k.lookAtTypes()
		c.opts.Troubles.resolveOld(addrs)
		Pause(c.Context, wait)
	}
}

// checkBroker asks whether a broker answers, and sometimes for its clock. A broker that never answered at its address is away
// at once, another one after two questions without an answer.
func (c *checker) checkBroker(b *Broker, h *health) {
	t := c.cluster.opts.Troubles
	ctx, cancel := context.WithTimeout(c.cluster.Context, checkPatient)
	defer cancel()
	version, err := c.cluster.Client.BrokerVersion(ctx, h.addr, c.cluster.opts.ProbeTopic)
	switch {
	case c.cluster.Context.Err() != nil:
		return
	case err != nil:
		if h.silent++; h.silent > 1 || !h.answered {
			t.report(brokerAway, h.addr, adviceOn(err), "broker", b.Name, "address", h.addr, "err", err)
		}
		return
	}
	if h.silent > 0 { // it may have started anew, with another clock
		h.clockAsked = time.Time{}
	}
	h.answered, h.silent = true, 0
	h.typed = !strings.HasPrefix(version, "V4")
	t.resolve(brokerAway, h.addr)
	if passed := time.Since(h.clockAsked); passed >= clockEvery || passed >= clockAgain && !h.clockKnown.Load() {
		h.clockAsked = time.Now()
		h.clockKnown.Store(false)
		c.cluster.Tasks.Go(func() { c.lookAtClock(b, h) })
	}
}

// lookAtClock compares a broker's clock with this node's.
func (c *checker) lookAtClock(b *Broker, h *health) {
	state, err := c.cluster.Client.BrokerRuntime(c.cluster.Context, h.addr)
	if err != nil {
		return // it may lack a right, or be busy
	}
	h.clockKnown.Store(true)
	there, err := clockOf(state)
	if err != nil {
		return // this version has another format
	}
	t := c.cluster.opts.Troubles
	if ahead := there.Sub(c.cluster.opts.Clock()); ahead.Abs() >= clockMost {
		t.report(clockAway, h.addr, "", "broker", b.Name, "address", h.addr, "ahead", ahead.Round(time.Minute))
	} else {
		t.resolve(clockAway, h.addr)
	}
}

// clockOf returns the time of a broker's clock, to the second. The broker tells when its store began, and how long ago
// that is, as in "[ 1,234 days, 5 hours, 6 minutes, 7 seconds ]" (StoreStatsService.getRuntimeInfo).
func clockOf(state map[string]string) (time.Time, error) {
	boot, err := strconv.ParseInt(state["bootTimestamp"], 10, 64)
	if err != nil {
		return time.Time{}, err
	}
	words := strings.Fields(state["runtime"])
	if len(words) != 10 {
		return time.Time{}, fmt.Errorf("runtime %q has another form", state["runtime"])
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

// lookAtTypes looks at the types of some topics that are due.
func (c *checker) lookAtTypes() {
	now, left := time.Now(), typesAtOnce
	for _, topic := range c.cluster.opts.ClientTopics() {
		if left == 0 || c.cluster.Context.Err() != nil {
			return
		}
		if now.Sub(c.checked[topic]) < typeEvery {
			continue
		}
		if r := c.cluster.KnownTopic(topic); r != nil && r.IsPresent() {
			if c.lookAtType(topic, r.Queues()[0].Broker) {
				c.checked[topic] = now
			}
			left--
		}
	}
}

// lookAtType reports whether the broker could tell the topic's type.
func (c *checker) lookAtType(topic string, b *Broker) bool {
	if h := c.health[b]; h == nil || !h.answered || h.silent > 0 {
		return false
	} else if !h.typed {
		return true
	}
	ctx, cancel := context.WithTimeout(c.cluster.Context, checkPatient)
	defer cancel()
	conf, err := c.cluster.Client.TopicConfig(ctx, b.Addr(), topic)
	switch {
	case err != nil:
		return false
	case conf.MessageType == "" || conf.MessageType == "NORMAL" || conf.MessageType == "MIXED" || conf.MessageType == "UNSPECIFIED":
		c.cluster.opts.Troubles.resolve(typeNotNormal, topic)
	default:
		c.cluster.opts.Troubles.report(typeNotNormal, topic, "", "topic", topic, "type", conf.MessageType, "broker", b.Name, "address", b.Addr())
	}
	return true
}

// noteNameServers notes whether name servers answer, and whether they know brokers.
func (c *Cluster) noteNameServers(info remoting.ClusterInfo, err error) {
	const where = "name servers"
	if err != nil && (errors.Is(err, context.Canceled) || c.Context.Err() != nil) {
		return // this says nothing about them
	}
	if err != nil && IsUnreachable(err) {
		c.opts.Troubles.report(noNamesrv, where, adviceOn(err), "err", err)
		return
	}
	c.opts.Troubles.resolve(noNamesrv, where)
	if err != nil {
		return
	}
	for _, b := range info.Brokers {
		if b.Addrs[0] != "" {
			c.opts.Troubles.resolve(noBroker, where)
			return
		}
	}
	c.opts.Troubles.report(noBroker, where, "")
}
