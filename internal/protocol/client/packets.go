package client

import (
	"context"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
)

// Publish assigns a packet ID to p and sends it, blocking while the send window is full.
//
// For QoS 1 and 2, done is called with the outcome. It receives the final acknowledgment, which
// carries the user properties of all acknowledgments for the message. done must not block, and it
// is not called if Publish returns an error.
func (c *Client) Publish(ctx context.Context, p *mqtt.Publish, done func(*mqtt.Ack, error)) error {
	if p.QoS == 0 {
		return c.send(p)
	}
	select {
	case c.slots <- struct{}{}:
	case <-c.ended:
		return c.closedError()
	case <-ctx.Done():
		return ctx.Err()
	}
	onDone := func(answer any, err error) {
		<-c.slots
		ack, _ := answer.(*mqtt.Ack)
		if ack != nil && ack.Code >= mqtt.UnspecifiedError {
			err = &Refusal{"the broker rejected the message", ack.Code, ack.Reason}
		}
		done(ack, err)
	}
	id, err := c.assignPacketID(&exchange{done: onDone})
	if err != nil {
		<-c.slots
		return err
	}
	p.PacketID = id
	if err := c.conn.Send(p); err != nil {
		c.end(err) // calls done with the error
	}
	return nil
}

// Flush waits until all previously published messages are acknowledged.
func (c *Client) Flush(ctx context.Context) error {
	for taken := range cap(c.slots) {
		select {
		case c.slots <- struct{}{}:
		case <-ctx.Done():
			for range taken {
				<-c.slots
			}
			return ctx.Err()
		}
	}
	for range cap(c.slots) {
		<-c.slots
	}
	return nil
}

// Subscribe assigns a packet ID to s, sends it and waits for the SUBACK. If the broker rejects any
// filter, the error names the first one.
func (c *Client) Subscribe(ctx context.Context, s *mqtt.Subscribe) (*mqtt.Suback, error) {
	type result struct {
		ack *mqtt.Suback
		err error
	}
	answered := make(chan result, 1)
	id, err := c.assignPacketID(&exchange{done: func(answer any, err error) {
		ack, ok := answer.(*mqtt.Suback)
		if ok {
			err = refusedFilter(s, ack)
		}
		answered <- result{ack, err}
	}})
	if err != nil {
		return nil, err
	}
	s.PacketID = id
	if err := c.send(s); err != nil {
		return nil, err
	}
	select {
	case r := <-answered:
		return r.ack, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func refusedFilter(s *mqtt.Subscribe, ack *mqtt.Suback) error {
	for i, code := range ack.Codes {
		if code >= mqtt.UnspecifiedError && i < len(s.Filters) {
			return &Refusal{fmt.Sprintf("the broker rejected the subscription to %q", s.Filters[i].Filter), code, ack.Reason}
		}
	}
	return nil
}

// send sends a packet without waiting for a response.
func (c *Client) send(p wire.Packet) error {
	select {
	case <-c.ended:
		return c.closedError()
	default:
	}
	if err := c.conn.Send(p); err != nil {
		c.end(err)
		return c.closedError()
	}
	return nil
}

// closedError is like Err, but returns a non-nil error after a clean Close too.
func (c *Client) closedError() error {
	if err := c.Err(); err != nil {
		return err
	}
	return fmt.Errorf("the connection is closed")
}

// assignPacketID registers an exchange under an unused packet ID and returns that ID.
func (c *Client) assignPacketID(e *exchange) (uint16, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case <-c.ended:
		return 0, fmt.Errorf("the connection has ended: %w", c.err)
	default:
	}
	for c.lastID++; c.lastID == 0 || c.pending[c.lastID] != nil; c.lastID++ {
	}
	c.pending[c.lastID] = e
	return c.lastID, nil
}

// read handles incoming packets. It batches acknowledgments, and sends them once no more input is
// buffered.
func (c *Client) read() {
	var acks []wire.Packet
	for {
		p, err := c.conn.Read(forever)
		if err != nil {
			c.end(err)
			return
		}
		if d, ok := p.(*mqtt.Disconnect); ok {
			c.end(&Refusal{"the broker closed the connection", d.Code, d.Reason})
			return
		}
		if ack := c.handle(p); ack != nil {
			acks = append(acks, ack)
		}
		if c.stopReceiving && !c.isClosing() {
			acks = append(acks, &mqtt.Disconnect{})
			c.markClosing()
		}
		if len(acks) > 0 && (c.conn.Buffered() == 0 || len(acks) >= maxAcks || c.stopReceiving) {
			if err := c.conn.Send(acks...); err != nil {
				c.end(err)
				return
			}
			acks = acks[:0]
		}
	}
}

// handle processes a packet and returns the response to send, or nil if there is none.
func (c *Client) handle(p any) wire.Packet {
	switch p := p.(type) {
	case *mqtt.Publish:
		return c.receive(p)
	case *mqtt.Suback:
		c.finish(p.PacketID, p)
	case *mqtt.Ack:
		switch {
		case p.Type == mqtt.PUBREL:
			delete(c.received, p.PacketID)
			return &mqtt.Ack{Type: mqtt.PUBCOMP, PacketID: p.PacketID}
		case p.Type == mqtt.PUBREC && p.Code < mqtt.UnspecifiedError:
			c.keepProperties(p)
			return &mqtt.Ack{Type: mqtt.PUBREL, PacketID: p.PacketID}
		}
		c.finish(p.PacketID, p)
	}
	return nil
}

// keepProperties saves the user properties of a PUBREC, so that the publisher receives them with
// the PUBCOMP.
func (c *Client) keepProperties(p *mqtt.Ack) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.pending[p.PacketID]; e != nil {
		e.properties = p.User
	}
}

func (c *Client) finish(id uint16, answer any) {
	c.mu.Lock()
	e := c.pending[id]
	delete(c.pending, id)
	c.mu.Unlock()
	if e != nil {
		if ack, is := answer.(*mqtt.Ack); is {
			ack.User = append(e.properties, ack.User...)
		}
		e.done(answer, nil)
	}
}

func (c *Client) receive(p *mqtt.Publish) wire.Packet {
	if c.stopReceiving {
		return nil // left unacknowledged, so a persistent session receives it again
	}
	if !c.received[p.PacketID] && c.message != nil {
		c.stopReceiving = !c.message(p)
	}
	switch p.QoS {
	case 1:
		return &mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID}
	case 2:
		c.received[p.PacketID] = true
		return &mqtt.Ack{Type: mqtt.PUBREC, PacketID: p.PacketID}
	}
	return nil
}
