// Package session is MQTT's rules about clients: who may connect as whom, what a session is owed, what is sent again, and when.
//
// A Manager owns the sessions of the clients that are connected; package server drives one Client for each connection. What must
// outlive a connection is in the store, and nowhere else. docs/design/sessions.md has the protocols: owners, cursors, what is durable
// before which packet, lock order.
package session

import (
	"crypto/tls"
	"net/netip"
)

// Conn is the connection of one client, as the session sees it; package server implements it. No method blocks or
// calls back into the session; all may be called on any goroutine, with the session's lock held.
type Conn interface {
	// Send queues a whole packet; b is copied.
	Send(b []byte)
	// SendPublish queues header and payload as one packet. header is copied, payload is referenced until it is
	// written (or copied when small) and must not change.
	SendPublish(header, payload []byte)
	// Full reports that the queue is above its high-water mark: do not send PUBLISH. When it was reported and the
	// queue falls below the low-water mark, Client.Drained is called once, on a goroutine of the server's.
	Full() bool
	// StopReading has no more packets handled, and Client.Closed called while something can still be sent. Close has to follow. Idempotent.
	StopReading()
	// Close ends the connection after what is queued was written, or after a bounded time. Idempotent.
	Close()
	// Waits is called in Client.Packet before it blocks, because the caller may be an event loop. It is
	// needed only for PUBLISH, its acknowledgements and PINGREQ, and not for the store.
	Waits()
	// ReadAhead is called in Client.Packet instead of Waits, before it throttles the client. The
	// connection then keeps reading into a bounded buffer and answers PINGREQ by itself.
	ReadAhead()
	// Gone is called in Client.Packet. It reports whether the connection has ended with nothing
	// left to handle after the current packet. It returns false where it cannot tell without
	// waiting.
	Gone() bool
}

// Peer describes the other end of a connection.
type Peer struct {
	Addr     netip.AddrPort
	Listener string               // "tcp", "tls", "ws", "wss"
	TLS      *tls.ConnectionState // nil without TLS

	ProxyCommonName string // see auth.Request
}
