//go:build rocketmq || long

package cluster

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

// session is a client with a persistent session. Only one goroutine at a time may connect or
// disconnect it.
type session struct {
	id      string
	version mqtt.Version
	role    role

	user, password string // empty for an anonymous client

	nextWill func() mqtt.Will // returns the will for a CONNECT; nil for a client without one

	mu               sync.Mutex // guards the fields below and the state of role
	link             *link      // the current connection, or nil
	conns            int
	tried            bool // a CONNECT was sent
	accepted         bool // a CONNECT was accepted
	faults           []string
	connectLatencies []time.Duration // from CONNECT to CONNACK, for accepted connections
}

// role is the behavior of a session, such as reader or writer. Its methods are called with
// session.mu held.
type role interface {
	resume(l *link) // called after CONNACK
	packet(l *link, p any)
}

// link is one connection of a session. Any goroutine may use conn and wait on ended. The other
// fields are guarded by session.mu.
type link struct {
	conn   *wire.Conn
	number int // position among the session's connections, starting at 1
	ended  chan struct{}
	err    error // why it ended

	abandoned  bool  // the client has moved on and ignores further packets
	late       []any // packets received after it was abandoned
	disconnect *mqtt.Disconnect
}

const (
	forever      = 1 << 31         // a session expiry, in seconds, that no test reaches
	idleTimeout  = 5 * time.Minute // longer than any connection stays idle
	replyTimeout = 20 * time.Second
)

func newSession(id string, v mqtt.Version, r role) *session {
	return &session{id: id, version: v, role: r}
}

// noteFaultLocked records a violation that will fail the test.
func (s *session) noteFaultLocked(format string, args ...any) {
	if len(s.faults) < 10 {
		s.faults = append(s.faults, fmt.Sprintf("%s %s (MQTT %d, connection %d): %s",
			time.Now().Format("15:04:05.000"), s.id, s.version, s.conns, fmt.Sprintf(format, args...)))
	}
}

// connect opens a connection to the node at addr. The previous connection is abandoned but not
// closed.
func (s *session) connect(addr string) (*link, error) {
	conn, err := mqtttest.DialConn(addr, s.version)
	if err != nil {
		return nil, err
	}
	s.abandon()
	began := time.Now()
	s.mu.Lock()
	tried := s.tried
	s.tried = true
	s.mu.Unlock()
	ack, err := mqtttest.Handshake(conn, s.hello())
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.connectLatencies = append(s.connectLatencies, time.Since(began))
	s.conns++
	if s.accepted && !ack.SessionPresent {
		s.noteFaultLocked("the session was lost")
	}
	if !tried && ack.SessionPresent {
		s.noteFaultLocked("session present is set on the first CONNECT")
	}
	s.accepted = true
	l := &link{conn: conn, number: s.conns, ended: make(chan struct{})}
	s.link = l
	s.role.resume(l)
	go s.read(l)
	return l, nil
}

func (s *session) hello() *mqtt.Connect {
	p := &mqtt.Connect{
		Version: s.version, ClientID: []byte(s.id), SessionExpiry: forever, RequestProblem: true, ReceiveMaximum: 65535,
		HasUsername: s.user != "", Username: []byte(s.user), HasPassword: s.user != "", Password: []byte(s.password),
	}
	if s.nextWill != nil {
		p.HasWill, p.Will = true, s.nextWill()
	}
	return p
}

// abandon makes the session ignore further packets on its current connection.
func (s *session) abandon() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.link != nil {
		s.link.abandoned = true
		s.link = nil
	}
}

// read handles incoming packets until the connection ends.
func (s *session) read(l *link) {
	defer close(l.ended)
	for {
		p, err := l.conn.Read(idleTimeout)
		s.mu.Lock()
		if err != nil {
			l.err = err
			if bad := new(mqtt.Error); errors.As(err, &bad) {
				s.noteFaultLocked("the node sent a malformed packet: %v", err)
			}
			if s.link == l {
				s.link = nil
			}
			s.mu.Unlock()
			_ = l.conn.Close()
			return
		}
		switch bye, isBye := p.(*mqtt.Disconnect); {
		case isBye:
			l.disconnect = bye
		case l.abandoned:
			l.late = append(l.late, p)
		default:
			s.role.packet(l, p)
		}
		s.mu.Unlock()
	}
}

// drop closes a connection without sending DISCONNECT.
func (s *session) drop(l *link) {
	s.abandon()
	_ = l.conn.Close() // the error no longer matters
	<-l.ended
}

// leave closes a connection cleanly, with DISCONNECT.
func (s *session) leave(l *link) {
	s.abandon()
	mqtttest.Disconnect(l.conn, l.ended)
}

// current returns the current connection, or nil if there is none.
func (s *session) current() *link {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.link
}

// connectedTimes returns the number of accepted connections so far.
func (s *session) connectedTimes() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conns
}

// recordedFaults returns the faults recorded so far.
func (s *session) recordedFaults() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.faults)
}

// send sends packets. It ignores errors, because the reading goroutine also sees a broken
// connection.
func (l *link) send(packets ...wire.Packet) {
	if len(packets) > 0 {
		_ = l.conn.Send(packets...)
	}
}
