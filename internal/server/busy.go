package server

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// busyClient handles a connection that exceeds Options.MaxConn. It waits for the CONNECT, because a
// client may take an error in its TLS handshake for a lasting one, and then closes the connection.
type busyClient struct{ conn session.Conn }

const busyMaxPacket = 16 << 10

// Packet implements Client. Only a bridge gets a CONNACK, as in package session.
func (b *busyClient) Packet(h mqtt.Header, body []byte) bool {
	var p mqtt.Connect
	if h.Type == mqtt.CONNECT && p.Decode(0, h.Flags, body) == nil && p.Bridge {
		b.conn.Send((&mqtt.Connack{Code: mqtt.ServerBusy}).Append(nil, p.Version))
	}
	return false
}

// BeginBatch implements Client.
func (b *busyClient) BeginBatch() {}

// EndBatch implements Client.
func (b *busyClient) EndBatch() {}

// InvalidPacket implements Client.
func (b *busyClient) InvalidPacket(error) {}

// Disconnecting implements Client.
func (b *busyClient) Disconnecting(*mqtt.Error) {}

// ExpectsMore implements Client.
func (b *busyClient) ExpectsMore() bool { return false }

// MaxPacket implements Client.
func (b *busyClient) MaxPacket() int { return busyMaxPacket }

// Connected implements Client.
func (b *busyClient) Connected() bool { return false }

// KeepAlive implements Client.
func (b *busyClient) KeepAlive() time.Duration { return 0 }

// KeepAliveExpired implements Client.
func (b *busyClient) KeepAliveExpired() {}

// Drained implements Client.
func (b *busyClient) Drained() {}

// Quiet implements Client.
func (b *busyClient) Quiet() {}

// InputEnded implements Client.
func (b *busyClient) InputEnded() bool { return false }

// Discarded implements Client.
func (b *busyClient) Discarded(int, bool) {}

// Closed implements Client.
func (b *busyClient) Closed(string) {}
