package admin

import (
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/waiting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

const (
	// maxExplained limits the overdue readers of a topic that Explain examines, each with one read.
	maxExplained = 20
	// minExplainedWait tells a waiting message from one that is merely on its way.
	minExplainedWait = 2 * time.Second
)

// checkReads checks that this node keeps up with the RocketMQ queues of the topic or, if none was
// given, with the client's.
func (e *explainer) checkReads() bool {
	all := e.a.overdueReads(e.now)
	if len(all) == 0 {
		return true
	}
	var queues []store.Queue
	if e.topic != "" {
		queues = e.a.opts.Store.Queues(e.topic)
	} else if e.client.State == Online {
		for _, f := range e.client.Filters {
			if !f.Given {
				queues = append(queues, e.a.opts.Store.Queues(unshared(f.Filter))...)
			}
		}
	}
	all = slices.DeleteFunc(all, func(d store.ReadDelay) bool { return !slices.Contains(queues, d.Queue) })
	if len(all) == 0 {
		return true
	}
	return e.stopAtProblem(describeReads(all, e.now))
}

// checkWaits looks for messages that have waited too long. It considers the client and its groups
// or, if no client was given, all subscribers of the topic.
func (e *explainer) checkWaits() bool {
	ws, examined := e.a.opts.History.waits.Load(), 0
	for _, t := range ws.ranked {
		if !e.concerns(t) {
			continue
		}
		t = ws.recheck(e.a.opts.Sessions, t, e.now)
		if t == nil {
			continue
		}
		examined++
		if examined > maxExplained {
			e.unknown("more subscribers have waiting messages; run the check with a client ID")
			break
		}
		if own := e.narrow(ws, t); own != nil {
			return e.stopAtProblem(e.a.describeWait(own, e.now))
		}
		e.step("delivery", "the latest messages on this topic are not affected, but %s", e.a.describeWait(t, e.now).Text)
	}
	return true
}

// concerns reports whether a reader's wait may be what the operator is asking about.
func (e *explainer) concerns(t *trackedWait) bool {
	if !t.isGroup {
		return t.name == e.id || (e.id == "" && e.subscribes(t.name))
	}
	isMember := e.id == "" || slices.ContainsFunc(e.client.Filters, func(f Filter) bool { return f.Filter == t.name })
	if e.topic == "" { // another member's fault is not this client's
		return t.Client == e.id || (isMember && t.Client == "")
	}
	return isMember && (&Filter{Filter: t.name}).matches(e.topic, "")
}

// subscribes reports whether a client on this node receives the topic.
func (e *explainer) subscribes(id string) bool {
	c := e.a.opts.Sessions.Client(id)
	return c != nil && slices.ContainsFunc(c.Filters(), func(f session.Filter) bool {
		return (&Filter{Filter: f.Filter, Given: f.Filter == store.P2P}).matches(e.topic, id) && (f.Only == nil || f.Only(e.topic))
	})
}

// narrow returns the part of an overdue wait that concerns the topic, or nil if there is none.
func (e *explainer) narrow(ws *waits, t *trackedWait) *trackedWait {
	oldest := ""
	if t.InFlight {
		if rec, err := carrier.Get(e.a.opts.Store, t.At); err == nil {
			oldest = rec.For(e.topic, nil).Topic
		}
	}
	if e.topic == "" && oldest != "" {
		e.step("delivery", "the oldest waiting message is on %q", truncate(oldest))
	}
	if e.topic == "" || e.topic == oldest {
		return t
	}
	e.needLastMessage()
	own, found := *t, false
	own.Wait, found = t.find(e.a.opts.Sessions, &waiting.Query{Timeline: ws.timeline, Topic: e.topic, Messages: e.logged})
	if !found || e.now.Sub(own.Since) < minExplainedWait {
		return nil
	}
	return &own
}

// checkConsumerSession checks whether the client is a bridge or webhook that cannot open its
// session. It would otherwise look like a device that is offline.
func (e *explainer) checkConsumerSession() bool {
	for _, b := range e.a.localBridges() {
		if b.Session == e.id && b.State == "disconnected" && e.a.opts.Sessions.Client(e.id) == nil {
			return e.stop(fmt.Sprintf("%s is waiting for its session: %s", store.ConsumerLabel(b.Name), b.Error), runDoctor)
		}
	}
	return true
}

// checkConsumers looks for a bridge or webhook whose last attempt has failed. Like its problem,
// this does not wait for a message to become overdue.
func (e *explainer) checkConsumers() bool {
	for _, b := range e.a.localBridges() {
		c := e.a.opts.Sessions.Client(b.Session)
		if c == nil || (b.Session != e.id && (e.id != "" || !e.subscribes(b.Session))) {
			continue
		}
		h := c.Holdup(e.topic)
		if h == nil || !h.Failing {
			continue
		}

		e.needLastMessage()
		if e.id != "" || e.last != nil {
			return e.stop(fmt.Sprintf("%s is waiting for %s: %s", store.ConsumerLabel(b.Name), h.For, h.Err), h.Remedy)
		}
	}
	return true
}
