package session

import (
	"cmp"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
	"github.com/rocketmqtt/rocketmqtt/internal/session/pool"
	"github.com/rocketmqtt/rocketmqtt/internal/session/share"
	"github.com/rocketmqtt/rocketmqtt/internal/session/sys"
	"github.com/rocketmqtt/rocketmqtt/internal/session/will"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// env holds the Manager state that the parts of every Client need. It does not depend on Client
// itself.
type env struct {
	prefixes

	opts        Options
	stats       Stats
	log         *throttle.Logger
	groups      *share.Groups
	work        *pool.Pool
	wills       *will.Publisher
	connections limit.Connections
	sys         sys.Values
	payloads    payloadBudget
	policies    policies
	ends        queueEnds
	commands    commands
	properties  propertyBuffers
	suspensions suspensions
	// bytes of QoS 0 messages held for all clients; see order.go
	heldQoS0 atomic.Int64
	stop     chan struct{} // closed by Manager.Close

	largestRetainer atomic.Value // see Manager.LargestRetainer
}

// append stores msg and waits until it is durable or the Manager is closed. If delay is set, its
// topic has the form $delayed/SECONDS/TOPIC.
func (e *env) append(msg *store.Message, delay bool) error {
	_, err := e.appendAt(msg, delay)
	return err
}

// appendAt is like append, but also returns the position that the store has reported.
func (e *env) appendAt(msg *store.Message, delay bool) (store.Position, error) {
	w := store.NewWaiter()
	if delay {
		e.delays.Accept(msg, msg.Client, msg.Publisher.User, w, 0)
	} else {
		e.LimitExpiry(msg)
		e.opts.Store.Append(msg, w, 0)
	}
	select {
	case r := <-w:
		return r.At, r.Err
	case <-e.stop:
		return noPosition, will.ErrStopping
	}
}

func (e *env) now() int64 { return e.opts.Now().UnixMilli() }

// change appends ch to the session log and waits until it is durable.
func (e *env) change(ch *store.Change) error {
	w := store.NewWaiter()
	e.opts.Store.Change(ch, w, 0)
	return w.Wait()
}

// printable reports whether name is free of control characters. It always returns true if
// Options.ControlCharacters is set.
func (e *env) printable(name string) bool {
	return e.opts.ControlCharacters || topic.Printable(name)
}

// checkName returns an error if no new message may have the given topic, which is valid in MQTT and
// has passed checkDelayed. Clients, wills, bridges and operators share this rule.
func (e *env) checkName(name string) *mqtt.Error {
	switch {
	case !e.printable(name):
		return unprintableFault(name)
	case topic.TooDeep(name):
		return &mqtt.Error{Code: mqtt.TopicNameInvalid, Reason: tooDeep, LogFields: []any{"topic", name}}
	case !Publishable(name, e.opts.Reserved):
		return &mqtt.Error{Code: mqtt.TopicNameInvalid, Reason: reservedTopic, LogFields: []any{"topic", name}}
	}
	return nil
}

func unprintableFault(name string) *mqtt.Error {
	return &mqtt.Error{Code: mqtt.TopicNameInvalid, Reason: unprintable, LogFields: []any{"topic", name, "key", "allowControlCharacters"}}
}

// checkTopic returns an error if p has a topic that no client may publish to. name is the topic of
// p. It is not checked again if it equals checked, a topic that has already been accepted.
func (e *env) checkTopic(p *mqtt.Publish, name, checked string) *mqtt.Error {
	if p.ResponseTopic != nil && !e.printable(string(p.ResponseTopic)) {
		return unprintableFault(name)
	}
	if name == checked {
		return nil
	}
	return e.checkName(name)
}

// authorizerName returns the name of the authorization server for log messages.
func (e *env) authorizerName() string {
	if e.opts.Authorizer == nil {
		return ""
	}
	return e.opts.Authorizer.Name()
}

// willAllowed reports whether a will that is now due may still be published. A permission that came
// with the client's credentials at CONNECT remains valid.
func (e *env) willAllowed(client, principal string, w *store.Will) bool {
	if e.purgesWill(client, principal, w) {
		return false
	}
	// The client is reconnecting. Another node would publish the will after its new messages.
	if !e.opts.Capabilities.Will && store.KindOf(client) != store.KindEvent {
		e.log.Warn("dropped a will message because its client connected to a node without wills", "client", client,
			"topic", w.Topic, "key", "enableMetaModule")
		return false
	}
	if w.Granted {
		return true
	}
	published := *w
	if w.Delayed {
		_, published.Topic, _ = topic.ParseDelayed(w.Topic) // CONNECT has validated it
	}
	d := e.policies.mayPublishWill(client, principal, &published)
	if !d.Allowed {
		e.stats.Rejected[RejectedDenied].Add(1)
		e.log.Warn("dropped a will message because the client may no longer publish to its topic", "client", client,
			"user", principal, "topic", w.Topic, "rule", ruleSource(d))
	}
	return d.Allowed
}

// ruleSource returns the location of the rule that made the decision, for log messages.
func ruleSource(d acl.Decision) string { return cmp.Or(d.Source, "no matching rule") }

// changeAll appends the changes to the session log, and waits for all of them.
func (e *env) changeAll(changes []store.Change) error {
	var writes store.WriteGroup
	for i := range changes {
		e.opts.Store.Change(&changes[i], writes.Add(), 0)
	}
	return writes.Wait()
}
