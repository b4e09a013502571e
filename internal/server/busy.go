package server

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// busyClient handles a connection that exceeds Options.MaxConn. It refuses the CONNECT and does
// nothing else.
type busyClient struct {
	conn   session.Conn
	silent bool // see Options.CloseInsteadOfRefusing
}

const busyMaxPacket = 16 << 10

// Packet implements Client.
func (b *busyClient) Packet(h mqtt.Header, body []byte) bool {
	if h.Type == mqtt.CONNECT && !b.silent {
		b.conn.Send(busyConnack(body))
	}
	return false
}

// busyConnack returns a CONNACK that refuses the connection, in the client's protocol version. body
// is the body of the client's CONNECT.
func busyConnack(body []byte) []byte {
	level := mqtt.Version(0)
	if name := 2; len(body) > name {
		name += int(body[0])<<8 | int(body[1])
		if len(body) > name {
			level = mqtt.Version(body[name])
		}
	}
	if level == mqtt.V5 {
		return []byte{byte(mqtt.CONNACK) << 4, 3, 0, byte(mqtt.ServerBusy), 0}
	}
	return []byte{byte(mqtt.CONNACK) << 4, 2, 0, 3} // 3.1.1: connection refused, server unavailable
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
