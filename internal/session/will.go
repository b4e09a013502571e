package session

import (
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/trace"
	"github.com/rocketmqtt/rocketmqtt/internal/session/will"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// checkWill validates the will of a CONNECT. A non-nil result refuses the CONNECT.
func (c *Client) checkWill(p *mqtt.Connect) *mqtt.Error {
	about := []any{"topic", string(p.Will.Topic)}
	name, malformed := c.m.checkDelayed(string(p.Will.Topic))
	switch {
	case !p.HasWill:
		return nil
	case !c.m.opts.Capabilities.Will || (p.Will.Retain && !c.m.opts.Capabilities.Retain):
		return refusedWill(p, append(about, "hint", enableHint))
	case malformed != nil:
		return malformed
	}
	return c.m.checkName(name)
}

// admitWill checks the permission for the will of a CONNECT, and then its content. A non-nil result
// refuses the CONNECT. With Options.DropDeniedWill, a refused will is removed from p instead.
func (c *Client) admitWill(p *mqtt.Connect) *mqtt.Error {
	if !p.HasWill {
		return nil
	}
	fault := c.authz.checkWillPermission(p)
	if fault == nil && c.policy.validator != nil {
		fault = c.in.validateWill(&p.Will)
	}
	if fault == nil || !c.m.opts.DropDeniedWill {
		return fault
	}

	about := append([]any{"client", c.id, "user", c.principal, "address", c.peer.Addr}, fault.LogFields...)
	switch fault.Code {
	case mqtt.NotAuthorized:
		c.m.stats.Rejected[RejectedDenied].Add(1)
		c.m.log.Warn("dropped the will of a new client, because it may not publish to the topic", about...)
	case mqtt.PayloadFormatInvalid:
		c.m.stats.Rejected[RejectedInvalid].Add(1)
		c.m.log.Warn("dropped the will of a new client, because the program has refused its content", about...)
	default: // undecided, so the client has to try again
		return fault
	}
	p.HasWill, p.Will = false, mqtt.Will{}
	return nil
}

// checkWillStorable refuses a will that the store could not publish, while the client can still
// learn of that. It follows authentication, because the user name is a part of the message.
func (c *Client) checkWillStorable(p *mqtt.Connect) *mqtt.Error {
	checker, ok := c.m.opts.Store.(store.WillChecker)
	if !ok || !p.HasWill {
		return nil
	}

	w := &p.Will
	m := &store.Message{
		Topic: c.m.realTopic(string(w.Topic)), Payload: w.Payload, QoS: w.QoS, Retain: w.Retain, Forward: w.Forward,
		Origin: c.origin, Publisher: store.NewPublisher(c.id, c.principal),
	}
	if w.HasMessageExpiry {
		m.Expires = c.m.now() + 1000*int64(w.MessageExpiry)
	}
	if err := checker.CheckWill(m); err != nil {
		return c.connackFault(err)
	}
	return nil
}

// refusedWill returns the error for a CONNECT with a will that the node does not support. Refusing
// the connection is safer than silently ignoring the will.
func refusedWill(p *mqtt.Connect, about []any) *mqtt.Error {
	switch {
	case p.Version != mqtt.V5:
		// clients would retry forever after return code 3 (Server unavailable)
		return &mqtt.Error{Code: mqtt.NotAuthorized, Reason: noWills, LogFields: about}
	case p.Will.Retain:
		return &mqtt.Error{Code: mqtt.RetainNotSupported, Reason: noRetained, LogFields: about} // [MQTT-3.2.2-13]
	}
	return &mqtt.Error{Code: mqtt.ImplementationSpecific, Reason: noWills, LogFields: about}
}

// willAtEnd decides what happens to the will when the connection ends. due is the time to publish
// the will, in Unix milliseconds. It can also be store.Immediately, or 0 if there is no will to
// publish. inGrace means that the node is shutting down or being drained, so the will is canceled
// if the client reconnects before the will is due.
func (c *Client) willAtEnd() (due int64, inGrace bool) {
	c.mu.Lock()
	w, expiry, stops := c.will, c.expiry, c.ending.Code == mqtt.ServerShuttingDown && c.ending.By == ByServer
	c.mu.Unlock()
	if w == nil || c.m.purgesWill(c.id, c.principal, w) || (c.authz.remote != nil && c.authz.remote.willDenied.Load()) ||
		(!c.authz.perms.Load().MayPublish(c.m.realTopic(w.Topic)).Allowed && !c.m.willAllowed(c.id, c.principal, w)) {
		return 0, false
	}
	delay := time.Duration(will.Delay(w, expiry)) * time.Second
	inGrace = stops && c.m.opts.WillGrace > 0
	if inGrace {
		delay = max(delay, c.m.opts.WillGrace)
	}
	if delay > 0 {
		return c.m.opts.Now().Add(delay).UnixMilli(), inGrace
	}
	return store.Immediately, false
}

// publishEarlierWills publishes the wills of the client's earlier connections that are due, and
// waits until none remain. A node without wills withdraws them instead; see willAllowed. A non-nil
// result refuses the CONNECT.
func (c *Client) publishEarlierWills() *mqtt.Error {
	if !c.m.opts.Capabilities.Will {
		// Such a node serves clean sessions even while it cannot read the session log.
		if earlier, _ := c.m.opts.Store.EarlierWills(c.id); len(earlier) == 0 {
			return nil
		}
	}
	if err := c.m.wills.Await(c.id, c.connectTime().Left, c.hasEnded); err != nil {
		fault := &mqtt.Error{
			Code: mqtt.ServerUnavailable, Reason: "the will of the client's previous connection could not be stored",
			LogFields: []any{"err", err},
		}
		if errors.Is(err, will.ErrTimeout) {
			return c.m.ExplainWait(fault)
		}
		return fault
	}
	return nil
}

// publishWill starts to publish the will. The end of the connection must already be durable.
func (c *Client) publishWill() {
	c.mu.Lock()
	w := c.will
	c.mu.Unlock()
	if w != nil {
		c.m.wills.PublishNow(store.PendingWill{Client: c.id, Principal: c.principal, Will: w})
	}
}

// appendAndTraceWill is appendWill, with the steps that a trace shows for a publish.
func (m *Manager) appendAndTraceWill(msg *store.Message, delay bool) error {
	f := m.opts.Tracer
	if !f.Enabled() || !msg.IsClientWill() || msg.Withdrawn || !f.Wants(msg.Topic, msg.Client, msg.Origin) {
		return m.appendWill(msg, delay)
	}

	s := trace.Step{
		Kind: trace.Received, Client: msg.Client, Topic: msg.Topic, QoS: msg.QoS, Detail: "will",
		Publish: f.NextPublishID(), At: noPosition, Parent: traceParent(msg.Forward),
	}
	f.Record(s)
	at, err := m.appendAt(msg, delay)
	switch {
	case err != nil:
		s.Kind, s.Detail = trace.Refused, err.Error()
	case at == (store.Position{}): // another node has published the will
		return nil
	default:
		s.Kind, s.At = trace.Stored, at
	}
	f.Record(s)
	return err
}
