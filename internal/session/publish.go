package session

import (
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// publish checks a PUBLISH and adds it to the batch.
func (in *receiver) publish(h mqtt.Header, body []byte) error {
	p := &in.batch.packet
	if err := p.Decode(in.version, h.Flags, body); err != nil {
		return err
	}
	if len(p.SubscriptionIDs) > 0 {
		return &mqtt.Error{Code: mqtt.ProtocolError, Reason: "PUBLISH from a client contains a subscription identifier"} // [MQTT-3.3.4-6]
	}
	if p.QoS > in.policy.MaxQoS { // [MQTT-3.2.2-11]
		return in.policy.qosTooHigh()
	}
	name, err := in.topicOf(p)
	if err != nil {
		return err
	}
	if err := in.joinBatch(p); err != nil {
		return err
	}
	in.releaseInherited(p)
	if err := in.throttle(len(body)); err != nil {
		return err
	}
	if p.Retain && !in.env.opts.Capabilities.Retain {
		in.env.stats.Rejected[RejectedRetain].Add(1)
		// [MQTT-3.2.2-14]
		return &mqtt.Error{Code: mqtt.RetainNotSupported, Reason: noRetained, LogFields: []any{"topic", name, "hint", enableHint}}
	}
	full := name
	name, malformed := in.env.checkDelayed(full)
	if malformed != nil {
		return in.reject(p, malformed)
	}
	if err := in.env.checkTopic(p, name, in.lastTopic); err != nil {
		return in.reject(p, err)
	}
	in.lastTopic = name
	if in.env.opts.Policy.exceedsPayload(len(p.Payload)) {
		if err := in.clearAfterDrop(p, full); err != nil {
			return err
		}
		return in.answerPublish(p, in.dropLargePayload(name, len(p.Payload)))
	}
	if p.Retain && !in.env.isDelayed(full) {
		if err := in.paceRetained(name); err != nil {
			return err
		}
	}
	return in.authorize(p, name, full)
}

// authorize accepts p if the client may publish to the topic. full is the name with its $delayed
// prefix, if it has one.
func (in *receiver) authorize(p *mqtt.Publish, name, full string) error {
	if in.authz.mayAskAbout(p, name) { // earlier messages must not wait for the answer
		if err := in.flush(); err != nil {
			return err
		}
	}
	switch d, err := in.authz.authorizePublish(p, name); {
	case d.Allowed:
	case !in.isLive(): // the connection ended while waiting for the authorization server
		return nil
	case err != nil:
		return in.failAuthzUnavailable(p, name, err)
	default:
		return in.deny(p, name, d)
	}
	if in.policy.validator != nil {
		return in.validatePublish(p, name, full)
	}
	return in.accept(p, full)
}

// accept adds a PUBLISH that has passed all other checks to the batch, unless the limits of
// retained messages refuse it.
func (in *receiver) accept(p *mqtt.Publish, name string) error {
	m := in.batch.add(p)
	m.Topic, m.Origin, m.Publisher = name, in.origin, store.NewPublisher(in.id, in.principal)
	if p.HasMessageExpiry {
		m.Expires = in.env.now() + 1000*int64(p.MessageExpiry)
	}
	if in.will != nil && name == in.env.realTopic(in.will.Topic) {
		in.markOnWillTopic(m)
	}
	if in.env.isDelayed(name) { // the limits apply when it is due
		return nil
	}

	if isRefused, err := in.env.applyRetainQuota(m, m.Retain && in.canRefuse()); err != nil {
		in.env.stats.Rejected[rejection(err)].Add(1)
		e := storeFault(err)
		e.LogFields = append(e.LogFields, "topic", name)
		if isRefused {
			in.batch.removeLast()
			return in.refusePublish(p, e)
		}
		e.Code = mqtt.Success // the publish itself succeeds
		in.report(msgNotRetained, e)
	}
	in.env.LimitExpiry(m)
	return nil
}

// topicOf returns the topic name of p, resolving or registering its topic alias [MQTT-3.3.2-7 to
// -12].
func (in *receiver) topicOf(p *mqtt.Publish) (string, error) {
	if p.TopicAlias == 0 {
		return in.intern(p.Topic), nil
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	i := int(p.TopicAlias) - 1
	if i >= in.policy.TopicAliases {
		return "", &mqtt.Error{Code: mqtt.TopicAliasInvalid, Reason: "the topic alias exceeds the Topic Alias Maximum"}
	}
	extra := in.extra.edit()
	aliases := &extra.aliases
	if len(p.Topic) == 0 {
		if i >= len(*aliases) || (*aliases)[i] == "" {
			return "", &mqtt.Error{Code: mqtt.ProtocolError, Reason: "the topic alias has not been assigned a topic"}
		}
		return (*aliases)[i], nil
	}
	for len(*aliases) <= i {
		*aliases = append(*aliases, "")
	}
	growth := len(p.Topic) - len((*aliases)[i])
	(*aliases)[i] = string(p.Topic)
	if growth != 0 {
		extra.aliasBytes += growth
		in.owner.recountMemoryLocked()
	}
	return (*aliases)[i], nil
}

// intern converts name to a string, without allocating if it equals the previous topic. Only the
// reader goroutine calls it.
func (in *receiver) intern(name []byte) string {
	if string(name) == in.lastTopic {
		return in.lastTopic
	}
	return string(name)
}

// ackDuplicateLocked reports whether a QoS 2 message with this packet ID was already received, and
// if so repeats the PUBREC [MQTT-4.3.3-10]. If the original is still being stored, its own PUBREC
// is pending and no second one is sent.
func (in *receiver) ackDuplicateLocked(id uint16) bool {
	step := in.qos2.edit().received.Get(id)
	if step != nil && *step != inflight.Storing && !in.ignoresPublishes {
		acks := &in.qos2.edit().acks
		acks.Complete(acks.Push(id), mqtt.Success)
		in.acknowledge2Locked()
	}
	return step != nil
}

// maxPendingAcks limits the messages of one client that wait for the store.
const maxPendingAcks = 1024

// awaitQuotaLocked blocks until another message with this QoS may wait for the store. MQTT.js and
// MQTTnet ignore the Receive Maximum, so exceeding it only slows a client down. That cannot work
// for unreleased QoS 2 messages, because their PUBRELs may be behind this message in the socket.
func (in *receiver) awaitQuotaLocked(qos byte) error {
	if qos == 2 && !in.mayHoldMoreQoS2Locked() { // [MQTT-3.3.4-9]
		return &mqtt.Error{
			Code: mqtt.ReceiveMaximumExceeded, Reason: "the client has more messages in flight than the Receive Maximum allows",
		}
	}
	for in.freeQuotaLocked() <= 0 && !in.hasEnded() && !in.ignoresPublishes {
		in.awaitAnswerLocked()
	}
	return nil
}

// mayHoldMoreQoS2Locked reports whether the unreleased QoS 2 messages of this connection are below
// the Receive Maximum [MQTT-4.9.0-1]. Only its packet IDs limit a client that was not told of one.
func (in *receiver) mayHoldMoreQoS2Locked() bool {
	q := in.qos2.get()
	isAnnounced := in.version == mqtt.V5 && in.policy.announcesQuota
	return !isAnnounced || q.received.Len()-len(q.resumed)-q.releasing < in.env.opts.Limits.ReceiveMaximum
}

// freeQuotaLocked returns how many more QoS 1 and 2 messages may wait for the store.
func (in *receiver) freeQuotaLocked() int {
	return min(in.env.opts.Limits.ReceiveMaximum, maxPendingAcks) - in.countPendingAcks()
}

// reject refuses a publish to an invalid topic. If the packet cannot be answered with a reason
// code, reject returns the error. That closes the connection, so the client does not assume that
// the message was accepted.
func (in *receiver) reject(p *mqtt.Publish, e *mqtt.Error) error {
	in.env.stats.Rejected[RejectedTopic].Add(1)
	if in.version != mqtt.V5 || p.QoS == 0 {
		return e
	}
	in.report(msgPublishRefused, e)
	return in.answerPublish(p, e.Code)
}

// answerPublish acknowledges a publish that is not passed to the store.
func (in *receiver) answerPublish(p *mqtt.Publish, code mqtt.ReasonCode) error {
	if err := in.flush(); err != nil || p.QoS == 0 { // earlier messages are answered first
		return err
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	// the original of this duplicate was accepted earlier
	if p.QoS == 2 && in.ackDuplicateLocked(p.PacketID) {
		return nil
	}
	if err := in.awaitQuotaLocked(p.QoS); err != nil || in.ignoresPublishes {
		return err
	}
	if p.QoS == 1 {
		in.qos1.Complete(in.qos1.Push(p.PacketID), code)
		in.acknowledge1Locked()
		return nil
	}
	if code == mqtt.Success {
		in.beginReceivingLocked(p.PacketID)
	}
	acks := &in.qos2.edit().acks
	acks.Complete(acks.Push(p.PacketID), code)
	in.acknowledge2Locked()
	return nil
}

// appended0 completes QoS 0 publishes. It counts and logs failures, but sends nothing to the
// client.
type appended0 struct{ in *receiver }

// Appended implements store.Completion.
func (a appended0) Appended(_ uint64, _ store.Position, err error) { a.in.publishCode(err) }

// AppendedBatch implements store.BatchCompletion.
func (appended0) AppendedBatch(uint64, store.Position, int) {}

// appended1 completes QoS 1 publishes.
type appended1 struct{ in *receiver }

// Appended implements store.Completion.
func (a appended1) Appended(token uint64, at store.Position, err error) {
	a.in.mu.Lock()
	defer a.in.mu.Unlock()
	a.in.noteStoredLocked(&a.in.qos1, token, at, err)
	a.in.noteResultLocked(&a.in.qos1, err)
	code := a.in.publishCode(err)
	if !a.in.delayRefusalLocked(err) {
		a.in.qos1.Complete(token, code)
	}
	a.in.acknowledge1Locked()
	a.in.endIfUnavailableLocked(err)
}

// AppendedBatch implements store.BatchCompletion.
func (a appended1) AppendedBatch(token uint64, first store.Position, n int) {
	a.in.mu.Lock()
	defer a.in.mu.Unlock()
	a.in.completeBatchLocked(&a.in.qos1, token, first, n)
	a.in.beginOutputLocked(n)
	a.in.acknowledge1Locked()
	a.in.endOutputLocked()
}

// appended2 completes QoS 2 publishes.
type appended2 struct{ in *receiver }

// Appended implements store.Completion.
func (a appended2) Appended(token uint64, at store.Position, err error) {
	a.in.mu.Lock()
	defer a.in.mu.Unlock()
	a.in.noteStoredLocked(&a.in.qos2.edit().acks, token, at, err)
	a.in.noteResultLocked(&a.in.qos2.edit().acks, err)
	code := a.in.publishCode(err)
	if !a.in.delayRefusalLocked(err) {
		a.in.qos2.edit().acks.Complete(token, code)
	}
	a.in.acknowledge2Locked()
	a.in.endIfUnavailableLocked(err)
}

// AppendedBatch implements store.BatchCompletion.
func (a appended2) AppendedBatch(token uint64, first store.Position, n int) {
	a.in.mu.Lock()
	defer a.in.mu.Unlock()
	a.in.completeBatchLocked(&a.in.qos2.edit().acks, token, first, n)
	a.in.beginOutputLocked(n)
	a.in.acknowledge2Locked()
	a.in.endOutputLocked()
}

func (in *receiver) completeBatchLocked(ring *inflight.AckRing, token uint64, at store.Position, n int) {
	for i := range uint64(n) {
		in.noteStoredLocked(ring, token+i, at, nil)
		ring.Complete(token+i, mqtt.Success)
		at.Offset++
	}
}

// endIfUnavailableLocked closes an MQTT 3 connection without waiting for the acknowledgments that
// precede a failed publish. The client will resend the message, so any publish that was accepted in
// the meantime would overtake it [MQTT-4.6.0-6 in 3.1.1].
func (in *receiver) endIfUnavailableLocked(err error) {
	if err != nil && in.version != mqtt.V5 && errors.Is(err, store.ErrUnavailable) {
		in.endLocked(storeFault(err).Code, "")
	}
}

// publishCode converts the result of an append into a reason code, and counts and logs a failure.
func (in *receiver) publishCode(err error) mqtt.ReasonCode {
	if err == nil {
		return mqtt.Success
	}
	if errors.Is(err, store.ErrTakenOver) {
		return mqtt.SessionTakenOver
	}
	in.env.stats.Rejected[rejection(err)].Add(1)
	if in.consumer() != nil && errors.Is(err, store.ErrTooLarge) {
		// a bridge retries after Quota exceeded, but not after this code
		return mqtt.TopicNameInvalid
	}
	if in.skipsUnstorable(err) {
		e := storeFault(err)
		e.Skipped, e.LogFields = true, append(e.LogFields, "hint", "make the message smaller, or "+dropRemedy)
		in.report(msgPublishRefused, e)
		return noAnswer
	}
	return in.storeCode(err, msgPublishRefused)
}

// acknowledge1Locked sends the PUBACKs that are ready, in order.
func (in *receiver) acknowledge1Locked() {
	for {
		id, code, ok := in.qos1.Take()
		if !ok {
			break
		}
		in.answerLocked(mqtt.PUBACK, id, code)
	}
	in.closeAfterLastAckLocked()
	in.wake()
}

// acknowledge2Locked sends the PUBRECs that are ready, in order.
func (in *receiver) acknowledge2Locked() {
	for {
		id, code, ok := in.qos2.edit().acks.Take()
		if !ok {
			break
		}
		if code >= mqtt.UnspecifiedError {
			in.forget(id) // an error ends the exchange [MQTT-4.3.3-9]
		} else if step := in.qos2.edit().received.Get(id); step != nil && *step == inflight.Storing {
			*step = inflight.Stored
		}
		in.notePubrecLocked(id, code)
		in.answerLocked(mqtt.PUBREC, id, code)
	}
	in.closeAfterLastAckLocked()
	in.wake()
}

// answerLocked sends an acknowledgment. MQTT 3 has no reason codes, so a failure closes the
// connection instead.
func (in *receiver) answerLocked(t mqtt.Type, id uint16, code mqtt.ReasonCode) {
	if !in.mayAckLocked() {
		return
	}
	if code == mqtt.SessionTakenOver {
		in.endLocked(code, takenElsewhere)
		return
	}
	if code == noAnswer {
		in.closeAfterSkipLocked()
		return
	}
	if code >= mqtt.UnspecifiedError && in.version != mqtt.V5 {
		in.endLocked(code, "")
		return
	}
	a := in.ackPacketLocked(t, id, code)
	if in.positions != nil {
		in.addPositionToAckLocked(&a)
	}
	in.sendAckLocked(a)
}

// deny answers a publish that the client has no permission for.
func (in *receiver) deny(p *mqtt.Publish, name string, d acl.Decision) error {
	in.env.stats.Rejected[RejectedDenied].Add(1)
	e := &mqtt.Error{Code: mqtt.NotAuthorized, Reason: mayNotPublish, LogFields: []any{"topic", name, "rule", ruleSource(d)}}
	return in.refusePublish(p, e)
}

// refusePublish answers a publish that would be refused again if the client repeated it. In MQTT 3,
// the only way to signal this is to close the connection [MQTT-3.3.5-2 in 3.1.1]. Most clients
// would then reconnect and send the same message again, so by default the message is acknowledged
// as if it had been accepted.
func (in *receiver) refusePublish(p *mqtt.Publish, e *mqtt.Error) error {
	code := e.Code
	if in.version != mqtt.V5 {
		if in.env.opts.CloseDenied {
			return e
		}
		code = mqtt.Success
	}
	in.report(msgPublishRefused, e)
	return in.answerPublish(p, code)
}

// failAuthzUnavailable answers a publish about which the authorization server or the validator has
// not decided. In MQTT 3 this closes the connection, so that the client does not assume that the
// message was accepted.
func (in *receiver) failAuthzUnavailable(p *mqtt.Publish, name string, err error) error {
	in.env.stats.Rejected[RejectedFailed].Add(1)
	e := authzUnavailable(mqtt.ImplementationSpecific, err)
	e.LogFields = append(e.LogFields, "topic", name)
	in.report(msgPublishRefused, e)
	if err := in.answerPublish(p, e.Code); err != nil {
		return err
	}
	if in.version != mqtt.V5 && p.QoS > 0 {
		in.awaitAllAnswers()
	}
	return nil
}
