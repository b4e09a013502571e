package session

import (
	"cmp"
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// Discarded counts and logs the messages that were still waiting for the rate limit when a
// throttled client's connection ended. If truncated is set, the read-ahead buffer was full and the
// socket may have held more messages.
func (c *Client) Discarded(publishes int, truncated bool) {
	c.m.stats.Rejected[RejectedThrottled].Add(int64(publishes))
	c.report(msgPublishRefused, &mqtt.Error{
		Reason:    "the connection ended while the client was throttled",
		LogFields: []any{"messages", publishes, "moreUnread", truncated, "hint", "see maxPublishRate and maxPublishBytes"},
	})
}

// Packet handles one packet and reports whether to keep reading. body is valid only during the
// call, or until EndBatch. Packet may block, which applies backpressure to the client.
func (c *Client) Packet(h mqtt.Header, body []byte) bool {
	if !c.isLive() {
		return c.handleBeforeConnack(h, body)
	}
	alone := c.in.batch == nil && (h.Type == mqtt.PUBLISH || h.Type == mqtt.PUBACK)
	if alone {
		c.BeginBatch()
	}
	if err := c.handle(h, body); err != nil {
		err = cmp.Or(c.flushBatch(), err)
		if c.isLive() {
			c.InvalidPacket(err)
		}
	}
	if alone {
		c.EndBatch()
	}
	return c.isLive()
}

func (c *Client) handle(h mqtt.Header, body []byte) error {
	if err := h.Check(c.version); err != nil {
		return err
	}
	// The earlier packets may end the connection. A DISCONNECT must then not discard the will.
	if err := c.flushBefore(h.Type); err != nil || !c.isLive() {
		return err
	}

	switch h.Type {
	case mqtt.PUBLISH:
		return c.in.publish(h, body)
	case mqtt.PUBACK, mqtt.PUBREC, mqtt.PUBREL, mqtt.PUBCOMP:
		return c.ack(h, body)
	case mqtt.SUBSCRIBE:
		return c.subscribe(h, body)
	case mqtt.UNSUBSCRIBE:
		return c.unsubscribe(h, body)
	case mqtt.PINGREQ:
		c.conn.Send(pingresp[:]) // [MQTT-3.12.4-1]
		return nil
	case mqtt.DISCONNECT:
		return c.disconnect(h, body)
	case mqtt.AUTH:
		return c.login.auth(h, body)
	}
	// a second CONNECT [MQTT-3.1.0-2], or a packet that only servers send
	return &mqtt.Error{Code: mqtt.ProtocolError, Reason: "the packet is not allowed from a connected client"}
}

// InvalidPacket closes the connection because the client sent a malformed packet or violated the
// protocol [MQTT-4.8.0-1] [MQTT-4.13.1-1].
func (c *Client) InvalidPacket(err error) {
	e := &mqtt.Error{Code: mqtt.UnspecifiedError, Reason: err.Error()}
	errors.As(err, &e)
	if !c.isLive() {
		c.report(msgRefused, e)
		c.refuse(e)
		return
	}
	c.report(msgDisconnected, e)
	c.m.stats.ProtocolErrors.Add(1)
	c.end(e.Code, e.Reason)
}

// MaxPacket returns the size in bytes of the largest packet that the client may currently send.
func (c *Client) MaxPacket() int {
	const beforeConnect = 16 << 10
	if c.isLive() {
		return c.m.opts.Limits.MaxPacket
	}
	return min(beforeConnect, c.m.opts.Limits.MaxPacket)
}

// Connected reports whether a CONNECT was accepted and the connection has not ended.
func (c *Client) Connected() bool { return c.isLive() }

// ExpectsMore reports whether the client has more to acknowledge, or is one that publishes.
func (c *Client) ExpectsMore() bool {
	if c.in.count.Load() > 0 {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.out.window.Len() > 0
}

// KeepAlive returns the negotiated keep-alive interval, or 0 if there is none.
func (c *Client) KeepAlive() time.Duration { return time.Duration(c.keepAlive) * time.Second }

// KeepAliveExpired closes the connection after a keep-alive timeout [MQTT-3.1.2-22].
func (c *Client) KeepAliveExpired() {
	e := &mqtt.Error{
		Code: mqtt.KeepAliveTimeout, Reason: "keep-alive timeout",
		LogFields: []any{
			"keepAlive", c.KeepAlive(), "hint",
			"no packet arrived within 1.5 keep-alive intervals; check the device, its power and its network",
		},
	}
	c.report(msgDisconnected, e)
	c.end(e.Code, e.Reason)
}

// Drained resumes deliveries once the connection has room again. See Conn.Full.
func (c *Client) Drained() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.schedule()
	c.out.continueDeliveryLocked()
}

// Quiet frees the buffers for in-flight messages if they are empty. The next message allocates them
// again.
func (c *Client) Quiet() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.shrinkLocked()
	c.in.qos1.Shrink()
	// Without the packet IDs of its unreleased messages, a duplicate would be stored again.
	if q := c.in.qos2.p; q != nil && q.acks.Len()+q.received.Len() == 0 {
		c.in.qos2.p = nil
		c.recountMemoryLocked()
	}

	if c.out.cursors.Live() { // catch-up reads again if the index changes
		c.subs.index = nil
	}
	// The housekeeping does this for a persistent session, whose records have to be deleted too.
	if c.isLive() && c.expiry == 0 {
		c.out.retireEndedLocked()
	}
	c.scratch = nil
}

var pingresp = [2]byte{byte(mqtt.PINGRESP) << 4, 0}

func (c *Client) disconnect(h mqtt.Header, body []byte) error {
	var d mqtt.Disconnect
	if err := d.Decode(c.version, h.Flags, body); err != nil {
		return err
	}
	c.cancelAllHeld()
	c.mu.Lock()
	defer c.mu.Unlock()
	if d.HasSessionExpiry {
		if d.SessionExpiry != 0 && c.expiry == 0 { // [MQTT-3.14.2-2]
			return &mqtt.Error{Code: mqtt.ProtocolError, Reason: "DISCONNECT sets a session expiry interval although it was 0 in CONNECT"}
		}
		c.expiry = c.m.opts.Limits.expiry(d.SessionExpiry)
	}
	if d.Code == mqtt.Success {
		c.will = nil // [MQTT-3.14.4-3]
	}
	if !c.hasEnded() {
		c.ending = Ending{ByClient, d.Code, d.Reason}
	}
	if !c.beginLastAcksLocked() {
		c.stopLocked(phaseEnded)
		c.conn.Close() // the client should close the connection [MQTT-3.14.4-1], but may fail to
	}
	return nil
}

// driven lists the methods through which the server drives a Client. After Manager.Accept:
//
//   - One goroutine, the reader, calls Packet for each packet until it returns false. It calls
//     InvalidPacket instead if the input cannot be split into packets, and Skip for a PUBLISH
//     that is too large.
//   - KeepAliveExpired is called when no packet has arrived for 1.5 times KeepAlive.
//   - Drained is called as described at Conn.Full.
//   - Closed is called once, last, after the reader has returned from Packet. Nothing can be sent
//     after that, unless Conn.StopReading caused the call.
//
// MaxPacket is 16 KiB until CONNECT is accepted, and the configured maximum afterwards.
type driven interface {
	Packet(h mqtt.Header, body []byte) bool
	BeginBatch()
	EndBatch()
	InvalidPacket(err error)
	MaxPacket() int
	Connected() bool
	KeepAlive() time.Duration
	KeepAliveExpired()
	Drained()
	Quiet()
	InputEnded() (acksPending bool)
	Discarded(publishes int, truncated bool)
	Closed(reason string)
}

var _ driven = (*Client)(nil)

// ack handles PUBACK, PUBREC, PUBREL and PUBCOMP.
func (c *Client) ack(h mqtt.Header, body []byte) error {
	a := mqtt.Ack{Type: h.Type}
	if err := a.Decode(c.version, h.Flags, body); err != nil {
		return err
	}
	if h.Type == mqtt.PUBREC || (h.Type == mqtt.PUBACK && a.Code != mqtt.Success) {
		c.out.writeReceipt(&a)
	}
	if b := c.in.batch; h.Type == mqtt.PUBACK {
		b.pubacks = append(b.pubacks, a.PacketID)
		return nil
	}
	c.m.stats.In.ack(h.Type, 1)
	switch h.Type {
	case mqtt.PUBREC:
		return c.out.qos2.pubrec(a.PacketID, a.Code)
	case mqtt.PUBREL:
		return c.in.pubrel(a.PacketID)
	}
	return c.out.qos2.pubcomp(a.PacketID)
}
