package session

import (
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/delayed"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// prefixes holds the state behind EMQX's topic prefixes $queue and $delayed. While a prefix is
// disabled, a name that starts with it is an ordinary topic.
type prefixes struct {
	delays *delayed.Scheduler
	// whether the use of a disabled prefix has been logged
	queueNoted, delayedNoted atomic.Bool
}

const malformedDelay = "the topic does not have the form $delayed/SECONDS/TOPIC"

// newScheduler returns the scheduler of delayed messages.
func (e *env) newScheduler() *delayed.Scheduler {
	return delayed.New(delayed.Options{
		Store: e.opts.Store, Log: e.log, Limits: e.opts.DelayedLimits, Now: e.opts.Now, Clock: e.opts.Clock, Stop: e.stop,
		LeaveRetained: !e.opts.Capabilities.Retain && e.opts.Store.Clustered(), Shares: e.opts.Shares,
		BatchBytes: e.opts.Limits.BatchBytes,
		IsBanned: func(client, user string) bool {
			return e.opts.Bans != nil && e.opts.Bans.Check(client, user, netip.Addr{}) != nil
		},
		ApplyLimits: func(m *store.Message) {
			if m.Retain && !e.opts.Capabilities.Retain { // it was enabled when the message arrived
				e.countNotRetained(m)
				m.Retain = false
			}
			_ = e.applyRetainQuotaWhenDue(m) // counted, and logged with the other drops
			e.LimitExpiry(m)
		},
	})
}

// publishDelayed publishes delayed messages until the Manager is closed. It does so even while the
// prefix is disabled, because the pending messages have been acknowledged.
func (e *env) publishDelayed() {
	interval := time.Second
	if e.opts.DelayedPublish {
		interval = 100 * time.Millisecond
	}
	e.delays.Run(interval)
}

// Delays returns the scheduler of delayed messages, and whether it accepts new ones.
func (m *Manager) Delays() (s *delayed.Scheduler, enabled bool) {
	return m.delays, m.opts.DelayedPublish
}

// isDelayed reports whether a message with this topic is a delayed message.
func (e *env) isDelayed(name string) bool { return e.opts.DelayedPublish && topic.IsDelayed(name) }

// checkDelayed returns the topic that a message with the given topic name is published to, which is
// the one that permissions apply to. It returns an error for a malformed $delayed topic.
func (e *env) checkDelayed(name string) (string, *mqtt.Error) {
	if !topic.IsDelayed(name) {
		return name, nil
	}
	if !e.opts.DelayedPublish {
		if !e.delayedNoted.Load() && !e.delayedNoted.Swap(true) {
			e.opts.Log.Warn("a topic starts with $delayed/, but delayed messages are disabled", "topic", name,
				"hint", "it is treated as an ordinary topic; set delayedPublish=true to delay such messages as EMQX does")
		}
		return name, nil
	}
	inner, _, err := e.delays.Parse(name)
	if err != nil {
		return name, &mqtt.Error{Code: mqtt.TopicNameInvalid, Reason: malformedDelay, LogFields: []any{"topic", name, "err", err}}
	}
	return inner, nil
}

// realTopic is like checkDelayed, for a topic that has already been checked.
func (e *env) realTopic(name string) string {
	if e.isDelayed(name) {
		if _, inner, err := topic.ParseDelayed(name); err == nil {
			return inner
		}
	}
	return name
}

// submit passes a message of the given publisher to the store. It blocks like store.Log.Append.
func (e *env) submit(m *store.Message, publisher, user string, done store.Completion, token uint64) {
	if e.isDelayed(m.Topic) {
		e.delays.Accept(m, publisher, user, done, token)
		return
	}
	e.opts.Store.Append(m, done, token)
}

// noteQueueUse logs the first subscription that uses the prefix $queue while it is disabled.
func (e *env) noteQueueUse(filter string) {
	if _, isQueue := topic.ExpandQueue(filter); isQueue && !e.opts.QueuePrefix && !e.queueNoted.Swap(true) {
		e.opts.Log.Warn("a topic filter starts with $queue/, but that prefix is disabled", "filter", filter,
			"hint", "it is treated as an ordinary filter; set queuePrefix=true to make it a shared subscription as in EMQX")
	}
}
