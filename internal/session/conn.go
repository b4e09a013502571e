package session

import (
	"crypto/tls"
	"net/netip"

	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
)

// Conn is a client's network connection, implemented by package server. Its methods never block or
// call back into the session. They may be called on any goroutine, and with the session's lock
// held.
type Conn interface {
	// Send queues a complete packet. It copies b.
	Send(b []byte)
	// SendPublish queues header and payload as one packet. It copies header. Unless payload is
	// small, it is referenced until it has been written, so it must not be modified.
	SendPublish(header, payload []byte)
	// Full reports whether the output queue is above its high-water mark, in which case no PUBLISH
	// should be sent. Once Full has returned true, the server calls Client.Drained when the queue
	// falls below the low-water mark. It makes that call once, on one of its own goroutines.
	Full() bool
	// Congested replaces Full for a QoS 0 message, which cannot wait. It is true only if the client
	// does not keep up, and it causes no call to Client.Drained.
	Congested() bool
	// StopReading stops the handling of incoming packets, and causes Client.Closed to be called
	// while packets can still be sent. It is idempotent. Close must be called afterwards.
	StopReading()
	// Close closes the connection once the queued packets have been written, or after a timeout. It
	// is idempotent.
	Close()
	// Waits must be called before Client.Packet blocks, because Client.Packet may be running on an
	// event loop. This is required only for PUBLISH, its acknowledgments and PINGREQ, and is not
	// required before a call that blocks inside the store.
	Waits()
	// ReadAhead is called instead of Waits before Client.Packet throttles the client. The
	// connection then keeps reading into a bounded buffer and answers PINGREQ by itself.
	ReadAhead()
	// Gone reports whether the connection has ended and has no packets left after the current one.
	// It returns false if it cannot tell without blocking. It is called from within Client.Packet.
	Gone() bool
}

// PooledConn is a Conn that counts toward connection limits.
type PooledConn interface {
	// Pool returns the narrowest of those limits.
	Pool() *limit.Pool
}

// TimedConn is a Conn whose CONNECT has to be accepted within a time limit.
type TimedConn interface {
	// ConnectTime may be called on any goroutine.
	ConnectTime() ConnectTime
}

// PipelinedConn is a Conn whose client may send more packets without waiting for CONNACK.
type PipelinedConn interface {
	// ArrivedWithConnect reports whether the packets that are being handled were read together with
	// the CONNECT. It is called from within Client.Packet or Client.EndBatch.
	ArrivedWithConnect() bool
}

// CountingConn is a Conn that counts its MQTT bytes. Only Client.Closed calls its method.
type CountingConn interface {
	// Bytes returns how much has been read and written. sent includes the output that is queued,
	// but not the output that was discarded. open reports whether Send still accepts packets.
	Bytes() (received, sent int64, open bool)
}

// Peer describes the other end of a connection.
type Peer struct {
	Addr     netip.AddrPort
	Listener string               // "tcp", "tls", "ws", "wss"
	TLS      *tls.ConnectionState // nil without TLS

	ProxyCommonName string // see auth.Request
}
