package client

import (
	"context"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
)

// Publish sends p, whose packet id it sets. It waits while the window is full. done is told how a message of QoS 1 or 2 was taken, with the last packet about it and the user properties of all of them; it must not
// block. After an error it is not called.
func (c *Client) Publish(ctx context.Context, p *mqtt.Publish, done func(*mqtt.Ack, error)) error {
	if p.QoS == 0 {
		return c.send(p)
	}
	select {
	case c.slots <- struct{}{}:
	case <-c.ended:
		return c.lost()
	case <-ctx.Done():
		return ctx.Err()
	}
	told := func(answer any, err error) {
		<-c.slots
		ack, _ := answer.(*mqtt.Ack)
		if ack != nil && ack.Code >= mqtt.UnspecifiedError {
			err = &Refusal{"the broker refused the message", ack.Code, ack.Reason}
		}
		done(ack, err)
	}
	id, err := c.assignPacketID(&exchange{done: told})
	if err != nil {
		<-c.slots
		return err
	}
	p.PacketID = id
	if err := c.conn.Send(p); err != nil {
		c.end(err) // done is told
	}
	return nil
}

// Flush waits until all messages are acknowledged that were published before.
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

// Subscribe sends s, whose packet id it sets, and waits for the answer. An error names the first filter that was refused.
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
			return &Refusal{fmt.Sprintf("the broker refused the subscription to %q", s.Filters[i].Filter), code, ack.Reason}
		}
	}
	return nil
}

// send sends a packet that nothing answers, or whose answer is waited for elsewhere.
func (c *Client) send(p wire.Packet) error {
	select {
	case <-c.ended:
		return c.lost()
	default:
	}
	if err := c.conn.Send(p); err != nil {
		c.end(err)
		return c.lost()
	}
	return nil
}

// lost is Err for who cannot go on.
func (c *Client) lost() error {
	if err := c.Err(); err != nil {
		return err
	}
	return fmt.Errorf("the connection is closed")
}

// assignPacketID gives an exchange a packet id.
func (c *Client) assignPacketID(e *exchange) (uint16, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case <-c.ended:
		return 0, fmt.Errorf("the connection has ended: %w", c.err)
	default:
	}
	for c.lastID++; c.lastID == 0 || c.open[c.lastID] != nil; c.lastID++ {
	}
	c.open[c.lastID] = e
	return c.lastID, nil
}

// read handles what comes, and sends acknowledgements when nothing more has come yet.
func (c *Client) read() {
	var acks []wire.Packet
	for {
		p, err := c.conn.Read(forever)
		if err != nil {
			c.end(err)
			return
		}
		if d, ok := p.(*mqtt.Disconnect); ok {
			c.end(&Refusal{"the broker ended the connection", d.Code, d.Reason})
			return
		}
		if ack := c.handle(p); ack != nil {
			acks = append(acks, ack)
		}
		if c.enough && !c.isLeaving() {
			acks = append(acks, &mqtt.Disconnect{})
			c.leave()
		}
		if len(acks) > 0 && (c.conn.Buffered() == 0 || len(acks) >= maxAcks || c.enough) {
			if err := c.conn.Send(acks...); err != nil {
				c.end(err)
				return
			}
			acks = acks[:0]
		}
	}
}

// handle returns what is to be answered; nil: nothing.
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

// keepProperties keeps what PUBREC says of a message for its publisher, who is told with PUBCOMP.
func (c *Client) keepProperties(p *mqtt.Ack) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.open[p.PacketID]; e != nil {
		e.properties = p.User
	}
}

func (c *Client) finish(id uint16, answer any) {
	c.mu.Lock()
	e := c.open[id]
	delete(c.open, id)
	c.mu.Unlock()
	if e != nil {
		if ack, is := answer.(*mqtt.Ack); is {
			ack.User = append(e.properties, ack.User...)
		}
		e.done(answer, nil)
	}
}

func (c *Client) receive(p *mqtt.Publish) wire.Packet {
	if c.enough {
		return nil // it is not taken: a session gets it again
	}
	if !c.received[p.PacketID] && c.message != nil {
		c.enough = !c.message(p)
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
