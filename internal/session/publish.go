package session

import (
	"errors"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// publishing is the memory of one incoming PUBLISH.
type publishing struct {
	p mqtt.Publish
	m store.Message
}

var publishings = sync.Pool{New: func() any { return new(publishing) }}

// publish handles PUBLISH: the message goes to the store, its acknowledgement into the ring of its QoS.
func (c *Client) publish(h mqtt.Header, body []byte) error {
	pub := publishings.Get().(*publishing)
	defer func() {
		pub.m = store.Message{}
		publishings.Put(pub)
	}()
	p := &pub.p
	if err := p.Decode(c.version, h.Flags, body); err != nil {
		return err
	}
	if len(p.SubscriptionIDs) > 0 {
		return &mqtt.Error{Code: mqtt.ProtocolError, Reason: "PUBLISH of a client with a subscription identifier"} // [MQTT-3.3.4-6]
	}
	name, err := c.topicOf(p)
	if err != nil {
		return err
	}
	if n := c.m.stats.In.publish(p.QoS, len(p.Payload)); n%sampleOne == 0 && c.m.opts.Sample != nil {
		c.m.opts.Sample(name, len(p.Payload), sampleOne)
	}
	c.in.count.Add(1)
	c.pace(len(body))
	if p.Retain && !c.m.opts.Capabilities.Retain {
		c.m.stats.Rejected[RejectedRetain].Add(1)
		return &mqtt.Error{Code: mqtt.RetainNotSupported, Reason: noRetained, Facts: []any{"topic", name, "hint", turnOn}} // [MQTT-3.2.2-14]
	}
	if err := c.m.checkTopic(p, name, c.in.checked); err != nil {
		return c.reject(p, err)
	}
	c.in.checked = name
	if d, ok := c.mayPublish(name); !ok {
		return c.deny(p, name, d)
	}
	if c.judged != nil {
		if taken, err := c.judgePublish(p, name); !taken {
			return err
		}
	}
	c.message(&pub.m, p, name)
	if err := c.m.settleRetain(&pub.m); err != nil {
		c.m.stats.Rejected[rejection(err)].Add(1)
		e := storeFault(err)
		e.Code = mqtt.Success // for its publisher
		c.report(notRetained, e)
	}
	switch p.QoS {
	case 0:
		c.storeMessage(&pub.m, appended0{c}, 0)
		return nil
	case 1:
		return c.publish1(&pub.m, p)
	}
	return c.publish2(&pub.m, p)
}

// checkTopic says why nobody may publish p to name; nil: it is a topic of clients. checked is a name that was found to be one.
func (m *Manager) checkTopic(p *mqtt.Publish, name, checked string) *mqtt.Error {
	if p.ResponseTopic != nil && !m.printable(string(p.ResponseTopic)) || name != checked && !m.printable(name) {
		return &mqtt.Error{Code: mqtt.TopicNameInvalid, Reason: unprintable, Facts: []any{"topic", name, "key", "allowControlCharacters"}}
	}
	if name != checked && !m.mayPublish(name) {
		return &mqtt.Error{Code: mqtt.TopicNameInvalid, Reason: reservedTopic, Facts: []any{"topic", name}}
	}
	return nil
}

// topicOf is the topic name, by alias where one is used [MQTT-3.3.2-7 to -12].
func (c *Client) topicOf(p *mqtt.Publish) (string, error) {
	if p.TopicAlias == 0 {
		return c.intern(p.Topic), nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	i := int(p.TopicAlias) - 1
	if i >= c.m.opts.Limits.TopicAliases {
		return "", &mqtt.Error{Code: mqtt.TopicAliasInvalid, Reason: "topic alias above the Topic Alias Maximum"}
	}
	if len(p.Topic) == 0 {
		if i >= len(c.in.aliases) || c.in.aliases[i] == "" {
			return "", &mqtt.Error{Code: mqtt.ProtocolError, Reason: "topic alias without a topic"}
		}
		return c.in.aliases[i], nil
	}
	for len(c.in.aliases) <= i {
		c.in.aliases = append(c.in.aliases, "")
	}
	c.in.aliases[i] = string(p.Topic)
	return c.in.aliases[i], nil
}

// intern spares a publisher that stays with one topic an allocation per message. Only the reading goroutine calls it.
func (c *Client) intern(name []byte) string {
	if string(name) != c.in.lastTopic {
		c.in.lastTopic = string(name)
	}
	return c.in.lastTopic
}

func (c *Client) message(m *store.Message, p *mqtt.Publish, name string) {
	*m = store.Message{Topic: name, Payload: p.Payload, QoS: p.QoS, Retain: p.Retain, Origin: c.origin, Forward: p.Forward}
	if p.HasMessageExpiry {
		m.Expires = c.m.now() + 1000*int64(p.MessageExpiry)
	}
}

func (c *Client) publish1(m *store.Message, p *mqtt.Publish) error {
	c.mu.Lock()
	if err := c.awaitQuotaLocked(); err != nil {
		c.mu.Unlock()
		return err
	}
	token := c.in.qos1.Push(p.PacketID)
	c.mu.Unlock()
	c.storeMessage(m, appended1{c}, token)
	return nil
}

func (c *Client) publish2(m *store.Message, p *mqtt.Publish) error {
	c.mu.Lock()
	if c.answerAgainLocked(p.PacketID) {
		c.mu.Unlock()
		return nil
	}
	if err := c.awaitQuotaLocked(); err != nil {
		c.mu.Unlock()
		return err
	}
	c.in.received.Set(p.PacketID, inflight.Storing)
	token := c.in.qos2.Push(p.PacketID)
	if c.expiry != 0 { // the packet id is as durable as the message
		m.Client, m.PacketID = c.id, p.PacketID
	}
	c.mu.Unlock()
	c.storeMessage(m, appended2{c}, token)
	return nil
}

// answerAgainLocked reports whether the QoS 2 message with this packet id came before: then the message is there, and only the answer is repeated [MQTT-4.3.3-10]. While it is on
// its way to the store, the answer is too.
func (c *Client) answerAgainLocked(id uint16) bool {
	receipt := c.in.received.Get(id)
	if receipt != nil && *receipt != inflight.Storing {
		c.in.qos2.Complete(c.in.qos2.Push(id), mqtt.Success)
		c.acknowledge2Locked()
	}
	return receipt != nil
}

// awaitQuotaLocked keeps what a client has under way within the Receive Maximum: who was told it must respect it
// [MQTT-3.3.4-9], others wait.
func (c *Client) awaitQuotaLocked() error {
	most := c.m.opts.Limits.ReceiveMaximum
	if c.version == mqtt.V5 {
		if c.in.sent() >= most {
			return &mqtt.Error{Code: mqtt.ReceiveMaximumExceeded, Reason: "more messages under way than the Receive Maximum allows"}
		}
		return nil
	}
	if c.in.space.L == nil {
		c.in.space.L = &c.mu
	}
	for c.in.qos1.Len()+c.in.qos2.Len() >= most && !c.ended {
		c.conn.Waits()
		c.in.space.Wait()
	}
	return nil
}

// reject answers a publish that is not taken: with a reason code where there is one, else by closing: a client below MQTT 5
// must not believe that the message arrived.
func (c *Client) reject(p *mqtt.Publish, e *mqtt.Error) error {
	c.m.stats.Rejected[RejectedTopic].Add(1)
	if c.version != mqtt.V5 || p.QoS == 0 {
		return e
	}
	c.report(publishRefused, e)
	return c.answerPublish(p, e.Code)
}

// answerPublish answers a publish that is not handed to the store.
func (c *Client) answerPublish(p *mqtt.Publish, code mqtt.ReasonCode) error {
	if p.QoS == 0 {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.QoS == 2 && c.answerAgainLocked(p.PacketID) { // it was taken then
		return nil
	}
	if err := c.awaitQuotaLocked(); err != nil {
		return err
	}
	if p.QoS == 1 {
		c.in.qos1.Complete(c.in.qos1.Push(p.PacketID), code)
		c.acknowledge1Locked()
		return nil
	}
	if code == mqtt.Success {
		c.in.received.Set(p.PacketID, inflight.Storing)
	}
	c.in.qos2.Complete(c.in.qos2.Push(p.PacketID), code)
	c.acknowledge2Locked()
	return nil
}

// appended0 is told of QoS 0 publishes; the client is not.
type appended0 struct{ c *Client }

// Appended implements store.Completion.
func (a appended0) Appended(_ uint64, _ store.Position, err error) { a.c.publishCode(err) }

// appended1 completes QoS 1 publishes.
type appended1 struct{ c *Client }

// Appended implements store.Completion.
func (a appended1) Appended(token uint64, at store.Position, err error) {
	a.c.mu.Lock()
	defer a.c.mu.Unlock()
	a.c.noteStoredLocked(&a.c.in.qos1, token, at, err)
	a.c.in.qos1.Complete(token, a.c.publishCode(err))
	a.c.acknowledge1Locked()
}

// appended2 completes QoS 2 publishes.
type appended2 struct{ c *Client }

// Appended implements store.Completion.
func (a appended2) Appended(token uint64, at store.Position, err error) {
	a.c.mu.Lock()
	defer a.c.mu.Unlock()
	a.c.noteStoredLocked(&a.c.in.qos2, token, at, err)
	a.c.in.qos2.Complete(token, a.c.publishCode(err))
	a.c.acknowledge2Locked()
}

// publishCode is the answer to a publish, by what the store said of it.
func (c *Client) publishCode(err error) mqtt.ReasonCode {
	if err == nil {
		return mqtt.Success
	}
	if errors.Is(err, store.ErrTaken) {
		return mqtt.SessionTakenOver
	}
	c.m.stats.Rejected[rejection(err)].Add(1)
	return c.storeCode(err, publishRefused)
}

// acknowledge1Locked sends the PUBACKs that are due.
func (c *Client) acknowledge1Locked() {
	for {
		id, code, ok := c.in.qos1.Take()
		if !ok {
			break
		}
		c.answerLocked(mqtt.PUBACK, id, code)
	}
	c.in.wake()
}

// acknowledge2Locked sends the PUBRECs that are due.
func (c *Client) acknowledge2Locked() {
	for {
		id, code, ok := c.in.qos2.Take()
		if !ok {
			break
		}
		if code >= mqtt.UnspecifiedError {
			c.in.forget(id) // [MQTT-4.3.3-9]: the exchange is over
		} else if receipt := c.in.received.Get(id); receipt != nil && *receipt == inflight.Storing {
			*receipt = inflight.Stored
		}
		c.answerLocked(mqtt.PUBREC, id, code)
	}
	c.in.wake()
}

// endForStoreLocked ends the connection since the store did not take a step of it. Nothing was acknowledged: the client
// repeats it when it comes back.
func (c *Client) endForStoreLocked(err error) {
	e := storeFault(err)
	if e.Code != mqtt.SessionTakenOver {
		c.report(cutOff, e)
		e.Code = mqtt.UnspecifiedError
	}
	c.endLocked(e.Code, e.Reason)
}

// answerLocked sends an acknowledgement; below MQTT 5 a failure can only be said by closing.
func (c *Client) answerLocked(t mqtt.Type, id uint16, code mqtt.ReasonCode) {
	if c.ended {
		return
	}
	if code == mqtt.SessionTakenOver {
		c.endLocked(code, takenElsewhere)
		return
	}
	if code >= mqtt.UnspecifiedError && c.version != mqtt.V5 {
		c.endLocked(code, "")
		return
	}
	c.sendAckLocked(c.ackPacketLocked(t, id, code))
}

// sendAckLocked is sendPacketLocked for PUBACK, PUBREC, PUBREL and PUBCOMP. Nearly all of them say nothing but their packet id: these need no memory.
func (c *Client) sendAckLocked(a mqtt.Ack) {
	c.m.stats.Out.ack(a.Type)
	if a.Reason == "" && len(a.User) == 0 {
		c.sendEncodedLocked(a.Append(c.scratch[:0], c.version))
		return
	}
	telling := a
	c.sendPacketLocked(&telling)
}

func (c *Client) ackPacketLocked(t mqtt.Type, id uint16, code mqtt.ReasonCode) mqtt.Ack {
	a := mqtt.Ack{Type: t, PacketID: id, Code: code}
	if code >= mqtt.UnspecifiedError && c.problem {
		a.Reason = reasonOf[code]
	}
	if c.in.stored != nil {
		c.addPlaceToAckLocked(&a)
	}
	return a
}

var reasonOf = map[mqtt.ReasonCode]string{
	mqtt.QuotaExceeded:    "the store is full, the message too large, or there are too many retained messages",
	mqtt.TopicNameInvalid: "the first level of this topic is reserved, or has no place in the store",
	mqtt.UnspecifiedError: storeFailed,
	mqtt.NotAuthorized:    mayNotPublish,

	mqtt.ImplementationSpecific: judgeAway,
	mqtt.PacketIDNotFound:       "no such packet id under way",
}
