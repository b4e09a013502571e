package e2e

import (
	"io"
	"sync"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho/session/state"
)

// pahoSession wraps Paho's session to work around a race in v0.23.0. That version panics when it
// replies to a PUBREC from a connection that it has just abandoned. The wrapper drops such packets.
type pahoSession struct {
	*state.State

	mu   sync.Mutex
	lost bool
}

func (s *pahoSession) ConAckReceived(conn io.Writer, connect *packets.Connect, ack *packets.Connack) error {
	s.setLost(false)
	return s.State.ConAckReceived(conn, connect, ack)
}

func (s *pahoSession) ConnectionLost(p *packets.Disconnect) error {
	s.setLost(true)
	return s.State.ConnectionLost(p)
}

func (s *pahoSession) setLost(lost bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lost = lost
}

func (s *pahoSession) PacketReceived(p *packets.ControlPacket, publishes chan<- *packets.Publish) error {
	if p.Type == packets.PUBREC {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.lost {
			return nil
		}
	}
	return s.State.PacketReceived(p, publishes)
}
