package crash

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

const (
	responseTimeout = 60 * time.Second // how long to wait for a response from a running broker
	neverExpires    = 0xFFFFFFFF
)

// belief is a client's knowledge of a piece of broker state. A request that got no response may or
// may not have taken effect, which makes the state uncertain.
type belief byte

const (
	no belief = iota
	yes
	maybe
)

func (b belief) afterRequest(want belief) belief {
	if b == want {
		return b
	}
	return maybe
}

func believe(b bool) belief {
	if b {
		return yes
	}
	return no
}

// peer is one client, with its knowledge of its session and a history of its recent packets.
type peer struct {
	tr      *trial
	id      string
	version mqtt.Version
	rand    *rand.Rand
	window  uint16 // the Receive Maximum that it requests in MQTT 5; 0 for no limit
	session belief // whether the broker has a session for it
	conns   int    // number of connections so far
	history history
}

// sessionMode is the kind of session that a CONNECT requests.
type sessionMode struct {
	clean  bool
	expiry uint32 // before MQTT 5, this is 0 if clean is set and neverExpires otherwise
}

func persistent() sessionMode { return sessionMode{expiry: neverExpires} }

// connect connects to the broker, retrying across outages, and checks that the Session Present flag
// is accurate. The result present reports whether an existing session was resumed, as far as the
// client can tell.
func (p *peer) connect(h sessionMode) (l *link, present belief, err error) {
	for began := time.Now(); ; {
		epoch, err := p.tr.awaitUp()
		if err != nil {
			return nil, no, err
		}
		l, ack, err := p.attempt(h, epoch)
		switch {
		case err == nil:
			present, err := p.checkConnack(h, ack)
			if err != nil {
				l.close()
			}
			return l, present, err
		case p.tr.maySignalSlowStore(err) && time.Since(began) < responseTimeout:
			time.Sleep(retryInterval) // back off, as a device would
		case p.tr.stayedUp(epoch) || malformed(err):
			return nil, no, p.failure("cannot connect although the broker is up: %v", err)
		}
	}
}

// maySignalSlowStore reports whether a CONNECT may have failed because RocketMQ is slow.
func (tr *trial) maySignalSlowStore(err error) bool { return tr.onRocketMQ && mqtttest.IsClosed(err) }

func (p *peer) attempt(h sessionMode, epoch int64) (*link, *mqtt.Connack, error) {
	c, err := mqtttest.DialConn(p.tr.b.TCP, p.version)
	if err != nil {
		return nil, nil, err
	}
	p.note("-> CONNECT", 0, message{}, h.clean)
	kept := p.session
	p.session = kept.afterRequest(believe(h.expiry != 0))
	connect := &mqtt.Connect{
		Version: p.version, ClientID: []byte(p.tr.level + "-" + p.id), CleanStart: h.clean, SessionExpiry: h.expiry, RequestProblem: true,
		ReceiveMaximum: max(p.window, 1),
	}
	if p.window == 0 {
		connect.ReceiveMaximum = 65535
	}
	ack, err := mqtttest.Handshake(c, connect)
	if err != nil {
		_ = c.Close() // the handshake error is the one to report
		return nil, nil, err
	}
	p.session = kept
	p.conns++
	return newLink(c, epoch), ack, nil
}

const retryInterval = 100 * time.Millisecond

// checkConnack checks Session Present [MQTT-3.2.2-2] [MQTT-3.2.2-3] and updates the client's belief
// from it.
func (p *peer) checkConnack(h sessionMode, ack *mqtt.Connack) (belief, error) {
	p.note("<- CONNACK", 0, message{}, ack.SessionPresent)
	p.tr.moments.saw(accepted)
	want := p.session
	if h.clean {
		want = no
	}
	switch {
	case p.version == mqtt.V31: // MQTT 3.1 has no Session Present flag
		if ack.SessionPresent {
			return no, p.failure("Session Present is set in MQTT 3.1")
		}
	case want == maybe:
		want = believe(ack.SessionPresent)
	case ack.SessionPresent != (want == yes):
		return no, p.failure("Session Present is %t, which is wrong", ack.SessionPresent)
	}
	p.session = believe(h.expiry != 0)
	return want, nil
}

// ended returns an error if a connection ended unexpectedly, or nil if an outage explains it.
func (p *peer) ended(l *link) error {
	p.note("connection ended", 0, message{}, false)
	switch {
	case malformed(l.err):
		return p.failure("the broker sent a malformed packet: %v", l.err)
	case p.tr.stayedUp(l.epoch):
		return p.failure("the broker closed a connection although there was no outage: %v", l.err)
	}
	return nil
}

// unexpected handles a packet that the client was not waiting for.
func (p *peer) unexpected(l *link, packet any) error {
	return p.failure("unexpected packet in epoch %d: %T %+v", l.epoch, packet, packet)
}

// leave sends DISCONNECT and waits until the broker has read it or has died.
func (p *peer) leave(l *link) {
	p.note("-> DISCONNECT", 0, message{}, false)
	_ = l.conn.Send(&mqtt.Disconnect{}) // fails only if the connection is already closed
	for open := true; open; {
		_, open = <-l.in
	}
	l.close()
}

func malformed(err error) bool {
	var bad *mqtt.Error
	return errors.As(err, &bad)
}

// failure returns an error that includes the client's recent history.
func (p *peer) failure(format string, args ...any) error {
	return fmt.Errorf("%s (MQTT %d, connection %d): %s\n%s", p.id, p.version, p.conns, fmt.Sprintf(format, args...), p.history.tail())
}

func (p *peer) note(what string, id uint16, m message, flag bool) {
	p.history.add(event{time.Since(p.tr.began), p.conns, what, id, m, flag})
}

// history is a ring buffer of a client's recent events.
type history struct {
	events [80]event
	n      int
}

type event struct {
	at   time.Duration
	conn int
	what string
	id   uint16
	message
	flag bool // DUP, Clean Start or Session Present, depending on the packet
}

func (h *history) add(e event) {
	h.events[h.n%len(h.events)] = e
	h.n++
}

func (h *history) tail() string {
	var b strings.Builder
	for i := max(0, h.n-len(h.events)); i < h.n; i++ {
		e := &h.events[i%len(h.events)]
		fmt.Fprintf(&b, "  %10.6f connection %d: %s id %d flag %t %s\n", e.at.Seconds(), e.conn, e.what, e.id, e.flag, e.message)
	}
	return b.String()
}
