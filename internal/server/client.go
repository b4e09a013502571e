package server

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// Handler creates the Client for each new connection.
type Handler interface {
	// Accept is called once per connection, on that connection's goroutine, after the TLS and
	// WebSocket handshakes. It must not return nil. conn is usable from this call until
	// Client.Closed.
	Accept(conn session.Conn, peer session.Peer) Client
}

// Client receives the events of one connection. Packet, InvalidPacket and MaxPacket are called
// sequentially by the connection's reader. The other methods may be called on any goroutine, even
// while Packet is running. No method is called after Closed.
type Client interface {
	// Packet handles one packet. If it returns false, the server stops reading and closes the
	// connection. body points into a buffer that is reused after Packet returns. While Packet
	// blocks, no more input is read and the keep-alive timeout is suspended. See
	// session.Conn.Waits.
	Packet(h mqtt.Header, body []byte) bool
	// BeginBatch and EndBatch enclose consecutive calls to Packet for PUBLISH and its
	// acknowledgments from one read. Their bodies stay valid until EndBatch returns. EndBatch may
	// block in the same way as Packet.
	BeginBatch()
	EndBatch()
	// InvalidPacket is called instead of Packet if the input is not a valid packet or is too large.
	// It is called at most once, and err is an *mqtt.Error. It sends the response that the protocol
	// version requires, and the server then closes the connection.
	InvalidPacket(err error)
	// MaxPacket returns the current maximum packet size in bytes, including the fixed header. The
	// server calls it for each packet until Connected returns true, and once more after that.
	MaxPacket() int
	// Connected reports whether a CONNECT has been accepted. Options.ConnectTimeout applies until
	// then.
	Connected() bool
	// ExpectsMore is called by the reader after an acknowledgment. It reports whether the client
	// may be about to send another packet that should not be delayed. It must not block.
	ExpectsMore() bool
	// Disconnecting is called before the server closes the connection on its own initiative, so
	// that the reason can be logged. Closed follows.
	Disconnecting(e *mqtt.Error)
	// KeepAlive returns the keep-alive interval, or 0 if there is none. It is called once Connected
	// returns true, and the result applies for the rest of the connection.
	KeepAlive() time.Duration
	// KeepAliveExpired is called when no packet has arrived for one and a half times the keep-alive
	// interval [MQTT-3.1.2-22]. The server closes the connection after it returns. It must not
	// block.
	KeepAliveExpired()
	// Drained is called once when the output queue has room again after session.Conn.Full has
	// returned true.
	Drained()
	// Quiet is called once whenever the client has sent no packet for a few seconds. It must not
	// block.
	Quiet()
	// InputEnded is called by the reader when the client has shut down its sending side. If it
	// returns true, the Client has called StopReading, and calls Close after its last packet.
	InputEnded() (acksPending bool)
	// Discarded is called before Closed if PUBLISH packets were read ahead (see readahead.go) but
	// never handled. If truncated is set, more of them may have been left unread in the socket.
	Discarded(publishes int, truncated bool)
	// Closed is the last call, and is made exactly once, after reading and writing have ended. It
	// may block.
	Closed(reason string)
}

// StoreWaiter is implemented by a Client that may have to wait for the store. A timeout during such
// a wait is not the client's fault.
type StoreWaiter interface {
	// ConnectExpired is called at the connect timeout. If it returns true, the Client answers the
	// CONNECT itself, and the call is repeated every second until it has.
	ConnectExpired() (handled bool)
	// AwaitsDisk reports whether the keep-alive timeout starts again instead of expiring. It must
	// not block.
	AwaitsDisk() bool
}

var _ StoreWaiter = (*session.Client)(nil)
