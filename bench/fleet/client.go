package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/minimqtt"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

// device describes how a client connects and behaves.
type device struct {
	id         string
	persistent bool
	resumes    bool   // the broker must report an existing session
	filter     string // topic filter to subscribe to, if any
	willTopic  string // topic of the retained will "offline", if any
	// If stall is set, the client uses a small socket buffer and reads nothing for this long after
	// CONNACK.
	stall time.Duration
	busy  bool // use large buffers

	connected func()
	// receive is called for each message. Large payloads are truncated.
	receive func(payload []byte)
}

// client is a device's connection. Once the run has ended, its methods do nothing.
type client struct {
	l      *lab
	conn   net.Conn
	in     *bufio.Reader
	acked  atomic.Int64
	wake   chan struct{} // signaled when a PUBACK or PUBCOMP arrives
	closed atomic.Bool
	forget func() bool
	done   chan struct{}
}

// retryDelay is how long a device waits after it was refused.
const retryDelay = 200 * time.Millisecond

var dials atomic.Uint32

// connect returns once the broker has accepted the device and its subscription. If the broker
// refuses the connection, the device retries, as real devices do.
func (l *lab) connect(n *peer.Process, d device) *client {
	for deadline := time.Now().Add(timeout); l.ctx.Err() == nil; l.pause(retryDelay) {
		c := &client{l: l, wake: make(chan struct{}, 1), done: make(chan struct{})}
		err := c.open(n, &d)
		if err == nil {
			go c.read(&d)
			return c
		}
		c.drop()
		if time.Now().After(deadline) || errors.Is(err, errNoSession) {
			l.fail(fmt.Errorf("connect %s: %w", d.id, err))
		}
	}
	return &client{l: l}
}

var errNoSession = errors.New("the broker has lost the session")

func (c *client) open(n *peer.Process, d *device) (err error) {
	// Rotate the source address, because a single one has too few ports for repeated storms.
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(1+dials.Add(1)%200))}, KeepAlive: -1}
	if d.stall > 0 {
		dialer.Control = func(_, _ string, raw syscall.RawConn) error {
			return raw.Control(func(fd uintptr) {
				// A failure is harmless, because the default buffer only makes the client faster.
				_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 64<<10)
			})
		}
	}
	c.conn, err = dialer.DialContext(c.l.ctx, "tcp", n.Addr.String())
	if err != nil {
		return err
	}
	c.forget = context.AfterFunc(c.l.ctx, func() { _ = c.conn.Close() })
	size := 512
	if d.busy || d.stall > 0 {
		size = 64 << 10
	}
	c.in = bufio.NewReaderSize(c.conn, size)
	connect := minimqtt.AppendConnect(nil, d.id, !d.persistent)
	if d.willTopic != "" {
		connect = minimqtt.AppendConnectWithWill(nil, d.id, !d.persistent, d.willTopic, "offline")
	}
	p, err := c.exchange(connect, minimqtt.CONNACK)
	if err == nil && d.resumes && !p.Session {
		return errNoSession
	}
	if err == nil && d.filter != "" {
		_, err = c.exchange(minimqtt.AppendSubscribe(nil, 1, 1, d.filter), minimqtt.SUBACK)
	}
	if err == nil && d.connected != nil {
		d.connected()
	}
	return err
}

func (c *client) exchange(request []byte, want byte) (p minimqtt.Packet, err error) {
	_, err = c.conn.Write(request)
	if err == nil {
		err = readPacket(c.in, &p, make([]byte, 0, 64))
	}
	if err == nil {
		err = checkResponse(&p, want)
	}
	return p, err
}

func checkResponse(p *minimqtt.Packet, want byte) error {
	if p.Kind != want || (want == minimqtt.CONNACK && p.Code != 0) || p.Code >= 0x80 {
		return fmt.Errorf("got a packet of type %d with code %#x", p.Kind, p.Code)
	}
	return nil
}

// readPacket reads a packet into buf, and discards the part of a payload that does not fit.
func readPacket(in *bufio.Reader, p *minimqtt.Packet, buf []byte) error {
	first, err := in.ReadByte()
	if err != nil {
		return err
	}
	length, err := binary.ReadUvarint(in)
	if err != nil {
		return err
	}
	kept := min(int(length), cap(buf)-3)
	buf = binary.AppendUvarint(append(buf[:0], first), uint64(kept))
	if _, err := io.ReadFull(in, buf[len(buf):len(buf)+kept]); err != nil {
		return err
	}
	if _, err := in.Discard(int(length) - kept); err != nil {
		return err
	}
	_, err = p.Parse(buf[:len(buf)+kept])
	return err
}

func (c *client) read(d *device) {
	defer close(c.done)
	if d.stall > 0 {
		c.l.pause(d.stall)
	}
	var p minimqtt.Packet
	var acks []byte
	for buf := make([]byte, 0, 256); ; {
		err := readPacket(c.in, &p, buf)
		if err == nil && p.Kind == minimqtt.PUBLISH {
			acks = minimqtt.AppendAck(acks, minimqtt.PUBACK, p.ID)
		}
		if err == nil && p.Kind == minimqtt.PUBREC {
			acks = minimqtt.AppendAck(acks, minimqtt.PUBREL, p.ID)
		}
		// Acknowledge first, because receive may close the connection.
		if err == nil && len(acks) > 0 && (!d.busy || c.in.Buffered() == 0 || len(acks) > 1000) {
			_, err = c.conn.Write(acks)
			acks = acks[:0]
		}
		switch {
		case err != nil:
			if !c.closed.Load() {
				c.l.fail(fmt.Errorf("connection of %s: %w", d.id, err))
			}
			return
		case p.Kind == minimqtt.PUBLISH && d.receive != nil:
			d.receive(p.Payload)
		case p.Kind == minimqtt.PUBACK || p.Kind == minimqtt.PUBCOMP:
			c.acked.Add(1)
			if c.in.Buffered() == 0 {
				select {
				case c.wake <- struct{}{}:
				default:
				}
			}
		}
	}
}

func (c *client) write(b []byte) {
	if c.conn != nil {
		_, err := c.conn.Write(b)
		c.l.check(err)
	}
}

// publish sends a message and waits until it is acknowledged. No other message may be in flight.
func (c *client) publish(flags byte, topic string, payload []byte) {
	acked := int(c.acked.Load())
	c.write(minimqtt.AppendPublishWithFlags(nil, flags, uint16(1+acked%65535), []byte(topic), payload))
	c.awaitAcks(acked + 1)
}

// awaitAcks waits until n messages are acknowledged.
func (c *client) awaitAcks(n int) {
	for c.acked.Load() < int64(n) && c.l.ctx.Err() == nil {
		select {
		case <-c.wake:
		case <-c.l.ctx.Done():
		case <-time.After(timeout):
			c.l.fail(errors.New("timed out waiting for PUBACK"))
		}
	}
}

// leave sends DISCONNECT and waits until the broker has closed the connection.
func (c *client) leave() {
	if c.done != nil {
		c.closed.Store(true)
		c.write(minimqtt.AppendDisconnect(nil))
		<-c.done
		c.drop()
	}
}

// drop closes the connection without sending DISCONNECT.
func (c *client) drop() {
	if c.conn != nil {
		c.closed.Store(true)
		c.forget()
		_ = c.conn.Close() // there are no pending writes
	}
}

var epoch = time.Now()

// stamp writes the current time into the first 8 bytes of payload.
func stamp(payload []byte) []byte {
	binary.LittleEndian.PutUint64(payload, uint64(time.Since(epoch)))
	return payload
}

// age returns the time since a payload was stamped.
func age(payload []byte) time.Duration {
	return time.Since(epoch) - time.Duration(binary.LittleEndian.Uint64(payload))
}

const (
	floodPublishers = 4
	floodWindow     = 1000
	payloadSize     = 100
)

// flood publishes as fast as the node acknowledges, and returns the number of acknowledged
// messages. The callback returns the topic of message i, or nil to stop. Publisher p sends the
// messages for which i%floodPublishers == p.
func (l *lab) flood(n *peer.Process, topic func(dst []byte, i int) []byte) int {
	var total atomic.Int64
	l.each(floodPublishers, floodPublishers, func(p int) {
		c := l.connect(n, device{id: fmt.Sprint("publisher", p), busy: true})
		defer c.leave()
		var out, name []byte
		payload, sent := make([]byte, payloadSize), 0
		for more := true; more && l.ctx.Err() == nil; {
			c.awaitAcks(sent - floodWindow/2)
			stamp(payload)
			for out = out[:0]; sent < int(c.acked.Load())+floodWindow && len(out) < 64<<10; sent++ {
				name = topic(name[:0], sent*floodPublishers+p)
				if name == nil {
					more = false
					break
				}
				out = minimqtt.AppendPublish(out, uint16(1+sent%65535), name, payload)
			}
			c.write(out)
		}
		c.awaitAcks(sent)
		total.Add(int64(sent))
	})
	return int(total.Load())
}

func (l *lab) publishOne(n *peer.Process, topic string, size int) {
	c := l.connect(n, device{id: "publisher"})
	c.publish(minimqtt.QoS1, topic, make([]byte, size))
	c.leave()
}

// createTopic makes a node create the RocketMQ topic for a first-level topic. It publishes a
// message, because subscribing does not create the topic.
func (l *lab) createTopic(n *peer.Process, first string) { l.publishOne(n, first, 0) }
