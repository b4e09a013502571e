package main

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/minimqtt"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/rocketmq"
)

const (
	timeout     = time.Minute // for each packet
	payloadSize = 128
)

// lab holds the brokers of a target, and the clients of the current operation. The first error
// closes those clients, so that the operation runs to its end without waiting.
type lab struct {
	delay time.Duration
	nodes []*peer.Process // one, or two on RocketMQ
	names int

	mu      sync.Mutex
	clients []*client
	err     error
}

func (l *lab) near() *peer.Process { return l.nodes[0] }
func (l *lab) far() *peer.Process  { return l.nodes[len(l.nodes)-1] }

// name returns a new client ID, which is also a topic.
func (l *lab) name() string {
	l.names++
	return fmt.Sprint(rocketmq.First, "/", l.names)
}

// check records err, and reports whether the operation has had no error yet.
func (l *lab) check(err error) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil && err != nil {
		l.err = err
		l.closeClientsLocked()
	}
	return l.err == nil
}

// reset ends an operation, and returns its first error.
func (l *lab) reset() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closeClientsLocked()
	return l.err
}

func (l *lab) closeClientsLocked() {
	for _, c := range l.clients {
		_ = c.conn.Close() // it may already be closed
	}
	l.clients = nil
}

// settle waits for the writes that are still in progress.
func (l *lab) settle() { time.Sleep(8 * l.delay) }

// client is a connection. One goroutine may publish while another one reads.
type client struct {
	l        *lab
	conn     net.Conn
	in       *bufio.Reader
	sent     int
	received int
}

// open sends a CONNECT and waits for the CONNACK.
func (l *lab) open(n *peer.Process, connect []byte) *client {
	c := &client{l: l}
	conn, err := net.Dial("tcp", n.Addr.String())
	if !l.check(err) {
		return c
	}
	c.conn, c.in = conn, bufio.NewReader(conn)
	l.mu.Lock()
	l.clients = append(l.clients, c)
	l.mu.Unlock()
	c.write(connect)
	c.await(minimqtt.CONNACK)
	return c
}

func (l *lab) connect(n *peer.Process, id string, persistent bool) *client {
	return l.open(n, minimqtt.AppendConnect(nil, id, !persistent))
}

func (c *client) write(packet []byte) {
	if c.conn != nil {
		_, err := c.conn.Write(packet)
		c.l.check(err)
	}
}

func (c *client) publish(flags byte, topic string) {
	c.write(minimqtt.AppendPublishWithFlags(nil, flags, uint16(1+c.sent%65535), []byte(topic), make([]byte, payloadSize)))
	c.sent++
}

// awaitAck waits until a message that was published with the given flags is complete.
func (c *client) awaitAck(flags byte) bool {
	if flags&minimqtt.QoS2 != 0 {
		return c.await(minimqtt.PUBCOMP)
	}
	return c.await(minimqtt.PUBACK)
}

func (c *client) subscribe(qos byte, filter string) {
	c.write(minimqtt.AppendSubscribe(nil, 1, qos, filter))
	c.await(minimqtt.SUBACK)
}

// awaitMessages waits until the connection has received n messages in total.
func (c *client) awaitMessages(n int) {
	for c.received < n && c.await(minimqtt.PUBLISH) {
	}
}

// await reads up to a packet of the given type, and acknowledges what it reads. It returns false
// after an error.
func (c *client) await(kind byte) bool {
	for c.conn != nil {
		p, err := c.read()
		if err == nil && (p.Code >= 0x80 || (p.Kind == minimqtt.CONNACK && p.Code != 0)) {
			err = fmt.Errorf("got a packet of type %d with code %#x", p.Kind, p.Code)
		}
		if !c.l.check(err) {
			break
		}
		switch p.Kind {
		case minimqtt.PUBLISH:
			c.received++
			c.write(minimqtt.AppendAck(nil, minimqtt.PUBACK+p.QoS-1, p.ID))
		case minimqtt.PUBREC, minimqtt.PUBREL:
			c.write(minimqtt.AppendAck(nil, p.Kind+1, p.ID))
		}
		if p.Kind == kind {
			return true
		}
	}
	return false
}

func (c *client) read() (p minimqtt.Packet, err error) {
	if err := c.conn.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return p, err
	}
	first, err := c.in.ReadByte()
	if err != nil {
		return p, err
	}
	length, err := binary.ReadUvarint(c.in)
	if err != nil {
		return p, err
	}
	header := binary.AppendUvarint([]byte{first}, length)
	packet := slices.Concat(header, make([]byte, length))
	if _, err := io.ReadFull(c.in, packet[len(header):]); err != nil {
		return p, err
	}
	_, err = p.Parse(packet)
	return p, err
}

// leave sends DISCONNECT and waits until the broker has closed the connection.
func (c *client) leave() {
	if c.conn != nil {
		c.write(minimqtt.AppendDisconnect(nil))
		_, _ = io.Copy(io.Discard, c.in) // a reset also means that it is closed
	}
}
