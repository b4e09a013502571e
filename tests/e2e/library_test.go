// Package e2e runs real MQTT clients against the broker binary, the way users do. Each file tests
// one feature with every client library and every MQTT version that the library supports.
package e2e

import (
	"cmp"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// library is an MQTT client library.
type library struct {
	name     string
	versions []mqtt.Version
	// open returns a factory for clients that live until the test ends.
	open func(t *testing.T, b *broker.Broker) func() client

	// groupsUser is set if the library groups user properties by name, and therefore does not
	// preserve the order of properties with different names.
	groupsUser bool
	// knowsRetain is set if the library honors Retain Available.
	knowsRetain bool
	// hidesSession is set if the library does not expose Session Present.
	hidesSession bool
}

// client is one client of a library. Its methods return once the broker has responded.
type client interface {
	connect(connectOptions) (connected, error)
	subscribe(filter string, qos byte) (code byte, err error)
	// waits for PUBACK or PUBCOMP, or at QoS 0 until the message is sent
	publish(message) (code byte, err error)
	disconnect() error
	drop() error // ends the connection without DISCONNECT
	inbox() *inbox
}

// connectOptions configures a connection. The field persistent selects Clean Session 0 before MQTT
// 5, and Clean Start 0 with a session expiry in MQTT 5.
type connectOptions struct {
	version    mqtt.Version
	id         string
	persistent bool
	reconnect  bool // the library reconnects automatically
	will       *message
	willDelay  uint32 // in seconds; MQTT 5 only
}

// refused is the code with which the broker refused a connection, as the library reports it. Some
// libraries convert MQTT 3 return codes into MQTT 5 reason codes.
type refused byte

func (r refused) Error() string { return fmt.Sprintf("refused with code %#x", byte(r)) }

const sessionExpiry = 3600 // in seconds, for persistent sessions

func (o connectOptions) expiry() uint32 {
	if o.persistent {
		return sessionExpiry
	}
	return 0
}

type connected struct {
	present  bool
	assigned string // Assigned Client Identifier
}

// expectedPresent returns the Session Present flag that CONNACK has for an existing session. It is
// false in MQTT 3.1, which has no such flag.
func (o connectOptions) expectedPresent() bool { return o.version != mqtt.V31 }

// message is a PUBLISH as an application sees it. The drivers exchange it as JSON.
type message struct {
	Topic   string `json:"topic"`
	Payload []byte `json:"payload"`
	QoS     byte   `json:"qos"`
	Dup     bool   `json:"dup"`
	Retain  bool   `json:"retain"`
	Props   props  `json:"props"`
}

type props struct {
	User          [][2]string `json:"user,omitempty"`
	ContentType   string      `json:"contentType,omitempty"`
	ResponseTopic string      `json:"responseTopic,omitempty"`
	Correlation   []byte      `json:"correlation,omitempty"`
	Expiry        uint32      `json:"expiry,omitempty"` // in seconds; 0 for none
	Format        byte        `json:"format,omitempty"`
}

// libraries returns the client libraries. The libraries that need Python or Node.js are used only
// in the long tests.
func libraries() []library {
	if !testutil.Long {
		return []library{autopahoLibrary()}
	}
	return []library{pahoPython(), mqttjs(), autopahoLibrary()}
}

// forEach runs f in parallel for each library and each MQTT version that it supports.
func forEach(t *testing.T, f func(t *testing.T, l library, v mqtt.Version)) {
	t.Helper()
	forEachExcept(t, nil, f)
}

// forEachExcept is like forEach. leftOut maps the names of libraries and versions to the reason why
// the test does not apply to them.
func forEachExcept(t *testing.T, leftOut map[string]string, f func(t *testing.T, l library, v mqtt.Version)) {
	t.Helper()
	for _, l := range libraries() {
		for _, v := range l.versions {
			if reason := cmp.Or(leftOut[l.name], leftOut[v.String()]); reason != "" {
				t.Logf("left out: %s/%s. %s", l.name, v, reason)
				continue
			}
			t.Run(fmt.Sprintf("%s/%s", l.name, v), func(t *testing.T) {
				t.Parallel()
				f(t, l, v)
			})
		}
	}
}

// prefix returns a string that is unique to the test, for use as a topic level and client ID
// prefix.
func prefix(t *testing.T) string {
	return strings.NewReplacer("/", "-", ".", "", " ", "_", "#", "_", "+", "_").Replace(t.Name())
}

// inbox holds a client's messages and connection events. It supports one reader and any number of
// writers.
type inbox struct {
	messages stream[message]
	ups      stream[connected] // automatic reconnects
	downs    stream[byte]      // disconnects, with the code of the broker's DISCONNECT or 0
}

func newInbox() *inbox {
	return &inbox{messages: newStream[message](), ups: newStream[connected](), downs: newStream[byte]()}
}

// stream is a queue that is unbounded, so that a client library never has to wait for the test.
type stream[T any] struct {
	state *streamState[T]
}

type streamState[T any] struct {
	mu      sync.Mutex
	items   []T
	arrived chan struct{} // has capacity 1; signals that there may be items
}

func newStream[T any]() stream[T] {
	return stream[T]{&streamState[T]{arrived: make(chan struct{}, 1)}}
}

func (s stream[T]) put(item T) {
	s.state.mu.Lock()
	s.state.items = append(s.state.items, item)
	s.state.mu.Unlock()
	syncutil.Wake(s.state.arrived)
}

func (s stream[T]) take() (item T, ok bool) {
	s.state.mu.Lock()
	defer s.state.mu.Unlock()
	if len(s.state.items) == 0 {
		return item, false
	}
	item = s.state.items[0]
	s.state.items = s.state.items[1:]
	return item, true
}

// next waits for the next item.
func (s stream[T]) next(t *testing.T, what string) T {
	t.Helper()
	deadline := time.After(testutil.Timeout)
	for {
		if item, ok := s.take(); ok {
			return item
		}
		select {
		case <-s.state.arrived:
		case <-deadline:
			t.Fatalf("no %s within %s", what, testutil.Timeout)
		}
	}
}

// The helpers below perform one step and fail the test if it does not succeed.

func mustConnect(t *testing.T, c client, o connectOptions) connected {
	t.Helper()
	got, err := c.connect(o)
	if err != nil {
		t.Fatalf("connect %q: %v", o.id, err)
	}
	return got
}

func mustSubscribe(t *testing.T, c client, filter string, qos byte) {
	t.Helper()
	code, err := c.subscribe(filter, qos)
	if err != nil || code != qos {
		t.Fatalf("subscribe %q with QoS %d: code %#x, %v", filter, qos, code, err)
	}
}

func mustPublish(t *testing.T, c client, m message) {
	t.Helper()
	code, err := c.publish(m)
	if err != nil || code >= 0x80 {
		t.Fatalf("publish to %q with QoS %d: code %#x, %v", m.Topic, m.QoS, code, err)
	}
}

func mustDisconnect(t *testing.T, c client) {
	t.Helper()
	if err := c.disconnect(); err != nil {
		t.Fatalf("disconnect: %v", err)
	}
}

// wantText fails the test unless the next message has the given topic, QoS and text, and has RETAIN
// clear.
func wantText(t *testing.T, c client, topic string, qos byte, text string) message {
	t.Helper()
	m := nextText(t, c, topic, qos, text)
	if m.Retain {
		t.Errorf("%q on %q has RETAIN set", text, topic)
	}
	return m
}

// wantRetained is like wantText, but requires RETAIN to be set.
func wantRetained(t *testing.T, c client, topic string, qos byte, text string) message {
	t.Helper()
	m := nextText(t, c, topic, qos, text)
	if !m.Retain {
		t.Errorf("%q on %q does not have RETAIN set", text, topic)
	}
	return m
}

func nextText(t *testing.T, c client, topic string, qos byte, text string) message {
	t.Helper()
	m := c.inbox().messages.next(t, fmt.Sprintf("message %q on %q", text, topic))
	if m.Topic != topic || m.QoS != qos || string(m.Payload) != text {
		t.Fatalf("got %q on %q with QoS %d, want %q on %q with QoS %d", m.Payload, m.Topic, m.QoS, text, topic, qos)
	}
	return m
}
