// Package mqtttest is the MQTT client used by the tests. It works on individual packets (see
// package wire), so a test controls exactly which packets are sent and sees every packet received.
//
// The functions in connect.go return errors and may be called from any goroutine. Two types build
// on them. Client steps through an exchange on the test's goroutine and fails the test on any
// unexpected packet. Async acknowledges messages in the background and collects them in an Inbox.
package mqtttest

import (
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Option changes a CONNECT packet.
type Option = func(*mqtt.Connect)

// Hello returns an MQTT 5 CONNECT without keep-alive, for a session that ends with its connection.
func Hello(id string, options ...Option) *mqtt.Connect {
	p := &mqtt.Connect{Version: mqtt.V5, ClientID: []byte(id), CleanStart: true, RequestProblem: true}
	for _, apply := range options {
		apply(p)
	}
	return p
}

// Persistent asks to resume the session, and to keep it after the connection ends.
func Persistent(p *mqtt.Connect) {
	p.CleanStart = false
	if p.Version == mqtt.V5 {
		p.SessionExpiry = 3600
	}
}

// V311 selects MQTT 3.1.1.
func V311(p *mqtt.Connect) { p.Version = mqtt.V311 }

// RefusedError holds the reason code with which the broker refused a packet.
type RefusedError struct {
	Code   mqtt.ReasonCode
	Reason string
}

func (e *RefusedError) Error() string { return fmt.Sprintf("refused with %v: %s", e.Code, e.Reason) }

// IsRefused reports whether err is a refusal with the given code.
func IsRefused(err error, code mqtt.ReasonCode) bool {
	var refused *RefusedError
	return errors.As(err, &refused) && refused.Code == code
}

// IsClosed reports whether err means that the connection was closed, as opposed to a read timeout
// or a malformed packet.
func IsClosed(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, net.ErrClosed) ||
		errors.Is(err, io.ErrClosedPipe) // from setting a deadline on a pipe that the broker closed
}

// IsTemporary reports whether a CONNECT has failed because of a limit or an outage. The broker then
// only closes the connection. Version 0.8 may refuse it instead.
func IsTemporary(err error) bool { return IsRefused(err, mqtt.ServerUnavailable) || IsClosed(err) }

// DialConn opens a TCP connection, and sends nothing. The caller closes the connection.
func DialConn(addr string, v mqtt.Version) (*wire.Conn, error) {
	const timeout = 5 * time.Second // short, so that a client of a paused node can try another one
	nc, err := net.DialTimeout("tcp", addr, timeout)
	if err != nil {
		return nil, err
	}
	return wire.New(nc, v), nil
}

// Open connects to addr and completes the handshake. The caller closes the connection.
func Open(addr string, p *mqtt.Connect) (*wire.Conn, *mqtt.Connack, error) {
	conn, err := DialConn(addr, p.Version)
	if err != nil {
		return nil, nil, err
	}
	ack, err := Handshake(conn, p)
	if err != nil {
		_ = conn.Close()
		return nil, nil, fmt.Errorf("connect %.100q: %w", p.ClientID, err)
	}
	return conn, ack, nil
}

// OpenRetrying is like Open, but suits a node that may be waiting for RocketMQ. Like a real device,
// it retries while IsTemporary holds.
func OpenRetrying(addr string, p *mqtt.Connect) (conn *wire.Conn, ack *mqtt.Connack, err error) {
	testutil.Within(testutil.Timeout, func() bool {
		conn, ack, err = Open(addr, p)
		return !IsTemporary(err)
	})
	return conn, ack, err
}

// Handshake sends CONNECT and reads CONNACK. It returns a *RefusedError if the broker refuses.
func Handshake(conn *wire.Conn, p *mqtt.Connect) (*mqtt.Connack, error) {
	ack, err := Call[mqtt.Connack](conn, p)
	if err != nil {
		return nil, err
	}
	if ack.Code != mqtt.Success {
		return nil, &RefusedError{ack.Code, ack.Reason}
	}
	return ack, nil
}

// Call sends a packet and reads the next packet, which must be of type P.
func Call[P any](conn *wire.Conn, request wire.Packet) (*P, error) {
	if err := conn.Send(request); err != nil {
		return nil, err
	}
	return Read[P](conn)
}

// Read reads the next packet, which must be of type P.
func Read[P any](conn *wire.Conn) (*P, error) {
	packet, err := conn.Read(testutil.Timeout)
	if err != nil {
		return nil, fmt.Errorf("read %T: %w", new(P), err)
	}
	p, ok := packet.(*P)
	if !ok {
		return nil, fmt.Errorf("read %T, want %T: %+v", packet, new(P), packet)
	}
	return p, nil
}

// Subscription returns a SUBSCRIBE packet that requests the same QoS for all filters.
func Subscription(id uint16, qos byte, filters ...string) *mqtt.Subscribe {
	p := &mqtt.Subscribe{PacketID: id}
	for _, f := range filters {
		p.Filters = append(p.Filters, mqtt.SubscribeFilter{Filter: []byte(f), QoS: qos})
	}
	return p
}

// Disconnect sends DISCONNECT and waits until the broker has closed the connection. The goroutine
// that reads from conn must close the given channel when its read fails.
//
// MQTT has no reply to DISCONNECT, so the closed connection is the only sign that the broker has
// read the packet. A test that does not wait for it races with the broker, which may still deliver
// messages to the client.
func Disconnect(conn *wire.Conn, ended <-chan struct{}) {
	_ = conn.Send(&mqtt.Disconnect{}) // fails only if the connection has already ended
	select {
	case <-ended:
	case <-time.After(testutil.Timeout): // the test has paused the broker
	}
	_ = conn.Close()
	<-ended
}
