package session

import (
	"context"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// Options.Validator decides about the content of each message and will that a client has the
// permission for. Like the authorization server, it is asked on the connection's reader goroutine,
// so other clients do not wait and the client's own messages stay in order.

// validation is a client's state for calls of the validator.
type validation struct {
	ctx  context.Context // canceled when the connection ends
	stop context.CancelFunc
}

// validatePublish accepts p if the validator does. full is the name with its $delayed prefix, if it
// has one.
func (in *receiver) validatePublish(p *mqtt.Publish, name, full string) error {
	if err := in.flush(); err != nil { // earlier messages must not wait for the answer
		return err
	}
	if in.needsNoValidation(p) {
		return nil
	}

	refusal, err := in.validate(&auth.Content{Topic: name, Payload: p.Payload, QoS: p.QoS, Retain: p.Retain, Forward: p.Forward})
	switch {
	case refusal == nil && err == nil:
		return in.accept(p, full)
	case !in.isLive(): // the connection ended during the call
		return nil
	case err != nil:
		return in.failAuthzUnavailable(p, name, err)
	}
	in.env.stats.Rejected[RejectedInvalid].Add(1)
	e := &mqtt.Error{Code: mqtt.PayloadFormatInvalid, Reason: invalidMessage, LogFields: aboutInvalid(name, refusal)}
	return in.refusePublish(p, e)
}

// needsNoValidation reports whether p will not be stored, whatever its content. If p repeats a QoS
// 2 message, it repeats the PUBREC. A second decision about that message could contradict the
// first.
func (in *receiver) needsNoValidation(p *mqtt.Publish) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if p.QoS == 2 && in.ackDuplicateLocked(p.PacketID) {
		return true
	}
	return p.QoS > 0 && !in.takesPublishesLocked()
}

// validateWill asks the validator about the will of a CONNECT. A non-nil result refuses the will.
func (in *receiver) validateWill(w *mqtt.Will) *mqtt.Error {
	name := in.env.realTopic(string(w.Topic))
	refusal, err := in.validate(&auth.Content{
		Topic: name, Payload: w.Payload, QoS: w.QoS, Retain: w.Retain, Forward: w.Forward, Will: true,
	})
	switch {
	case err != nil:
		return authzUnavailable(mqtt.ServerUnavailable, err)
	case refusal != nil:
		return &mqtt.Error{Code: mqtt.PayloadFormatInvalid, Reason: invalidWill, LogFields: aboutInvalid(name, refusal)}
	}
	return nil
}

// validate returns the validator's reason to refuse m, or an error if it has not decided.
func (in *receiver) validate(m *auth.Content) (refusal, err error) {
	client := in.authRequest(in.principal, in.principal != "")
	if m.Will {
		client.WaitUntil, client.Gone = in.waitUntil(), in.hasGivenUp
	}
	in.conn.Waits()
	return in.policy.validator(in.validationContext(), client, m)
}

// validationContext returns a context that ends with the connection, so that a slow call does not
// delay a takeover or the shutdown.
func (in *receiver) validationContext() context.Context {
	in.mu.Lock()
	defer in.mu.Unlock()
	v := &in.extra.edit().validation
	if v.ctx == nil {
		v.ctx, v.stop = context.WithCancel(context.Background())
	}
	if in.hasEnded() {
		v.stop()
	}
	return v.ctx
}

func (in *receiver) stopValidationLocked() {
	if stop := in.extra.get().validation.stop; stop != nil {
		stop()
	}
}

// aboutInvalid returns the log fields for a refusal.
func aboutInvalid(name string, refusal error) []any {
	return []any{"topic", name, "err", refusal, "hint", "correct what the client sends, or the program's function Validate"}
}
