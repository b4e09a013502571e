package session

import (
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
)

// Discarded reports that the connection ended while messages of a throttled client were still
// waiting. If truncated is set, the read-ahead buffer was full and the socket may have held more.
func (c *Client) Discarded(publishes int, truncated bool) {
	c.m.stats.Rejected[RejectedThrottled].Add(int64(publishes))
	c.report(publishRefused, &mqtt.Error{
		Reason: "the connection ended while it was throttled",
		Facts:  []any{"messages", publishes, "moreUnread", truncated, "hint", "see maxPublishRate and maxPublishBytes"},
	})
}

// Packet handles one packet; see Conn.
func (c *Client) Packet(h mqtt.Header, body []byte) bool {
	if !c.isLive() {
		return c.first(h, body)
	}
	err := h.Check(c.version)
	if err == nil {
		err = c.handle(h, body)
	}
	if err != nil {
		c.Bad(err)
		return false
	}
	return c.isLive()
}

func (c *Client) handle(h mqtt.Header, body []byte) error {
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
	return &mqtt.Error{Code: mqtt.ProtocolError, Reason: "packet not allowed from a client here"}
}

// Bad ends the connection because of what the client sent [MQTT-4.8.0-1] [MQTT-4.13.1-1].
func (c *Client) Bad(err error) {
	e := &mqtt.Error{Code: mqtt.UnspecifiedError, Reason: err.Error()}
	errors.As(err, &e)
	if !c.isLive() {
		c.report(refused, e)
		c.refuse(e.Code, e.Reason)
		return
	}
	c.report(cutOff, e)
	c.m.stats.Broken.Add(1)
	c.end(e.Code, e.Reason)
}

// MaxPacket is the largest packet that the client may send now, in bytes after the fixed header.
func (c *Client) MaxPacket() int {
	const beforeConnect = 16 << 10
	if c.isLive() {
		return c.m.opts.Limits.MaxPacket
	}
	return min(beforeConnect, c.m.opts.Limits.MaxPacket)
}

// Connected reports whether a CONNECT was accepted and the connection has not ended.
func (c *Client) Connected() bool { return c.isLive() }

// KeepAlive is the keep-alive interval that holds; 0 means none.
func (c *Client) KeepAlive() time.Duration { return time.Duration(c.keepAlive) * time.Second }

// KeepAliveExpired ends the connection [MQTT-3.1.2-22].
func (c *Client) KeepAliveExpired() {
	e := &mqtt.Error{
		Code: mqtt.KeepAliveTimeout, Reason: "no packet within one and a half times the keep-alive",
		Facts: []any{"keepAlive", c.KeepAlive(), "hint", "look at the device, its power and its network"},
	}
	c.report(cutOff, e)
	c.end(e.Code, e.Reason)
}

// Drained lets deliveries go on; see Conn.Full.
func (c *Client) Drained() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.schedule()
	c.out.continueDeliveryLocked()
}

// Quiet frees the memory of messages in flight, if there are none. The next message allocates it again.
func (c *Client) Quiet() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.window.Shrink()
	c.in.qos1.Shrink()
	c.in.qos2.Shrink()
	if c.in.received.Len() == 0 {
		c.in.received = inflight.Receipts{}
	}
	c.scratch, c.out.ids, c.out.matched = nil, nil, nil
}

var pingresp = [2]byte{byte(mqtt.PINGRESP) << 4, 0}

func (c *Client) disconnect(h mqtt.Header, body []byte) error {
	var d mqtt.Disconnect
	if err := d.Decode(c.version, h.Flags, body); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if d.HasSessionExpiry {
		if d.SessionExpiry != 0 && c.expiry == 0 { // [MQTT-3.14.2-2]
			return &mqtt.Error{Code: mqtt.ProtocolError, Reason: "DISCONNECT sets a session expiry that CONNECT did not"}
		}
		c.expiry = c.m.opts.Limits.expiry(d.SessionExpiry)
	}
	if d.Code == mqtt.Success {
		c.will = nil // [MQTT-3.14.4-3]
	}
	if !c.hasEnded() {
		c.ending = Ending{ByClient, d.Code, d.Reason}
	}
	c.stopLocked(phaseEnded)
	c.conn.Close() // [MQTT-3.14.4-1] is the client's; the server closes if it does not
	return nil
}

// driven is a Client as the server drives it:
//
//	c := manager.Accept(conn, peer)
//	for each packet: if !c.Packet(h, body) { stop reading }   // one goroutine; body is valid during the call; may block: back pressure
//	c.Bad(err)             // instead of Packet, when framing failed (mqtt.Error): answers and closes
//	c.KeepAliveExpired()   // when 1.5 x c.KeepAlive() passed without a packet
//	c.Drained()            // see Conn.Full
//	c.Closed(reason)       // once, last, after the reading goroutine has returned from Packet; nothing more is sent, but after Conn.StopReading
//
// Before CONNECT was accepted, MaxPacket is 16 KiB; afterwards the configured maximum.
type driven interface {
	Packet(h mqtt.Header, body []byte) bool
	Bad(err error)
	MaxPacket() int
	Connected() bool
	KeepAlive() time.Duration // 0: none
	KeepAliveExpired()
	Drained()
	Quiet()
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
	c.m.stats.In.ack(h.Type)
	switch h.Type {
	case mqtt.PUBACK:
		return c.out.puback(a.PacketID)
	case mqtt.PUBREC:
		return c.out.pubrec(a.PacketID, a.Code)
	case mqtt.PUBREL:
		return c.in.pubrel(a.PacketID)
	}
	return c.out.pubcomp(a.PacketID)
}
