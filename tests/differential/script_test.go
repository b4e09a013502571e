//go:build mosquitto || long

// Package differential runs random, valid MQTT client scripts against both rocketmqtt and
// mosquitto, and compares the packets that the clients receive.
//
// Each script is generated from a seed. After every step both brokers are allowed to settle (see
// run_test.go), so that each packet can be attributed to the step that caused it. compare_test.go
// defines which fields are compared, and rules_test.go lists the differences that the specification
// allows. A script ends at the first step with a difference. The test then removes the steps that
// are not needed to reproduce it, and prints the minimized script with the packets from both
// brokers.
//
//	TEST_ROCKETMQTT_SCALE=100 go test ./tests/differential -timeout 1h   # 1,000 scripts
//	TEST_ROCKETMQTT_SEED=17 go test ./tests/differential                 # start at this seed
package differential

import (
	"fmt"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// script is a sequence of steps performed by several clients.
type script struct {
	seed    uint64
	clients []mqtt.Version // the MQTT version of each client
	steps   []step
}

type operation int

const (
	connect operation = iota // a takeover if the client is already connected
	disconnect
	drop // end the connection without DISCONNECT
	subscribe
	unsubscribe
	publish
	interrupt // a QoS 2 publish that loses its connection midway and completes on the next one
	restart   // the broker stops and restarts
)

// step is one operation of one client. For a client that is not connected, every operation except
// connect is skipped, so any subset of a script's steps is a valid script.
type step struct {
	op     operation
	client int

	connect  connectStep
	expiry   *uint32 // for disconnect: the new session expiry
	filters  []mqtt.SubscribeFilter
	subID    uint32
	names    []string // for unsubscribe: the filters
	messages []message
	lost     string // for interrupt: lostPubrec, lostPubrel or lostPubcomp
}

// These name the packet that is lost when the connection ends. For PUBREC and PUBCOMP, the client
// waits for the packet and then pretends not to have received it, so the broker's state at that
// point is known.
const (
	lostPubrec  = "PUBREC"  // PUBLISH is resent
	lostPubrel  = "PUBREL"  // PUBREL is sent only on the next connection
	lostPubcomp = "PUBCOMP" // PUBREL is resent
)

type connectStep struct {
	clean      bool
	expiry     uint32 // MQTT 5 only; in seconds
	receiveMax uint16 // MQTT 5 only; 0 for no limit
	aliasMax   uint16 // MQTT 5 only; number of aliases that the broker may use
	acks       ackMode
}

// ackMode is how a client acknowledges the messages it receives.
type ackMode int

const (
	ackAll  ackMode = iota
	ackRec          // sends no PUBCOMP
	ackNone         // sends neither PUBACK nor PUBREC
)

func (m ackMode) String() string { return [...]string{"ackAll", "ackRec", "ackNone"}[m] }

// message is one PUBLISH. Its payload begins with its number, which is unique within the script.
type message struct {
	number int
	topic  string
	qos    byte
	alias  uint16       // MQTT 5 only; 0 for none
	props  mqtt.Publish // only the properties are used
	size   int          // the payload is padded to this size
}

func (s script) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d, clients:", s.seed)
	for i, v := range s.clients {
		fmt.Fprintf(&b, " c%d=MQTT %s", i, v)
	}
	for i, st := range s.steps {
		fmt.Fprintf(&b, "\n  %2d %s", i, st)
	}
	return b.String()
}

func (s step) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "c%d ", s.client)
	switch s.op {
	case connect:
		c := s.connect
		fmt.Fprintf(&b, "connect clean=%t expiry=%d receiveMax=%d aliasMax=%d %s", c.clean, c.expiry, c.receiveMax, c.aliasMax, c.acks)
	case disconnect:
		b.WriteString("disconnect")
		if s.expiry != nil {
			fmt.Fprintf(&b, " expiry=%d", *s.expiry)
		}
	case drop:
		b.WriteString("drop")
	case subscribe:
		fmt.Fprintf(&b, "subscribe id=%d", s.subID)
		for _, f := range s.filters {
			fmt.Fprintf(&b, " %q:%d", f.Filter, f.QoS)
			if f.NoLocal {
				b.WriteString(" noLocal")
			}
			if f.RetainAsPublished {
				b.WriteString(" retainAsPublished")
			}
		}
	case unsubscribe:
		fmt.Fprintf(&b, "unsubscribe %q", s.names)
	case publish:
		b.WriteString("publish")
		for _, m := range s.messages {
			b.WriteString(" " + m.String())
		}
	case interrupt:
		fmt.Fprintf(&b, "publish %s, connection and %s lost", s.messages[0], s.lost)
	case restart:
		return "restart"
	}
	return b.String()
}

func (m message) String() string {
	s := fmt.Sprintf("#%d %q:%d", m.number, m.topic, m.qos)
	if m.alias != 0 {
		s += fmt.Sprintf(" alias=%d", m.alias)
	}
	if p := properties(&m.props); p != "" {
		s += " " + p
	}
	return s
}

// payload returns the message number, padded to size with dots.
func (m message) payload() []byte {
	p := fmt.Appendf(nil, "%d", m.number)
	for len(p) < m.size {
		p = append(p, '.')
	}
	return p
}
