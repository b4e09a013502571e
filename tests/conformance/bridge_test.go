package conformance

import (
	"bufio"
	"bytes"
	"net"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The test is the remote broker of a bridge. It supports no extensions, and compares the bridge's
// packets byte for byte with those that the specification requires of a client.
func bridgeIsClient(r *run) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	testutil.Must(r, err)
	defer func() { _ = l.Close() }()
	in, out := r.topic+"/in", r.topic+"/out"
	node := r.open.StartSibling(r, "bridge.b.address="+l.Addr().String(), "bridge.b.clientId=bridge", "bridge.b.tryPrivate=false",
		"bridge.b.notifications=false", "bridge.b.attemptUnsubscribe=false", "bridge.b.topics="+in+" in 2; "+out+" out 2",
		"bridge.b.reconnectMin=1s", "bridge.b.protocolVersion=3.1.1")
	local := r.dialTo(node)
	local.Handshake(r.hello("local"))
	local.Subscribe(in, 2)
	remote := r.acceptBridge(l, in, 0)
	for !remote.subscribed {
		if p := remote.step(); p != nil {
			r.Fatalf("the bridge sent % x before it subscribed", p)
		}
	}

	// Acknowledgments keep the order of their messages [MQTT-4.5.0-2] [MQTT-4.6.0-2].
	for id := byte(1); id <= 2; id++ {
		remote.SendBytes(packet(0x32, str(in), []byte{0, id, '0' + id}))
	}
	remote.expect(0x40, []byte{0, 1})
	remote.expect(0x40, []byte{0, 2})
	local.ReceiveMessage(in, "1", 1)
	local.ReceiveMessage(in, "2", 1)

	// A QoS 2 message that arrives twice is forwarded once [MQTT-4.3.3-2].
	for _, first := range []byte{0x34, 0x3C} {
		remote.SendBytes(packet(first, str(in), []byte{0, 3, '3'}))
		remote.expect(0x50, []byte{0, 3})
	}
	remote.SendBytes(packet(0x62, []byte{0, 3}))
	remote.expect(0x70, []byte{0, 3})
	local.ReceiveMessage(in, "3", 2)

	// Messages in flight have different packet identifiers [MQTT-2.3.1-2].
	local.Publish(out, "a", 1)
	a := remote.expectPublish(0x32, out, "a")
	local.Publish(out, "b", 2)
	b := remote.expectPublish(0x34, out, "b")
	if bytes.Equal(a, b) {
		r.Fatalf("both messages have the packet identifier % x", a)
	}

	// They are resent in order, with DUP and the same identifiers [MQTT-2.3.1-3] [MQTT-4.6.0-1].
	_ = remote.Close()
	remote = r.acceptBridge(l, in, 1)
	remote.expect(0x3A, str(out), a, []byte("a"))
	remote.SendBytes(packet(0x40, a))
	remote.expect(0x3C, str(out), b, []byte("b"))
	remote.SendBytes(packet(0x50, b))
	remote.expect(0x62, b)
	remote.SendBytes(packet(0x70, b))
	local.Disconnect()
}

// remoteBroker is the server's end of a bridge's connection.
type remoteBroker struct {
	*raw
	filter     string // the only filter that the bridge may subscribe to
	subscribed bool
}

func (r *run) acceptBridge(l *net.TCPListener, filter string, sessionPresent byte) *remoteBroker {
	r.Helper()
	testutil.Must(r, l.SetDeadline(time.Now().Add(testutil.Timeout)))
	conn, err := l.Accept()
	testutil.Must(r, err)
	c := &remoteBroker{raw: &raw{client: &client{mqtttest.New(r, conn, r.v), r}, in: bufio.NewReader(conn)}, filter: filter}
	if got, want := c.step(), packet(0x10, str("MQTT"), []byte{4, 0, 0, 60}, str("bridge")); !bytes.Equal(got, want) {
		r.Fatalf("the first packet is % x, want % x", got, want)
	}
	c.SendBytes(packet(0x20, []byte{sessionPresent, 0}))
	return c
}

// step reads and returns one packet. A valid PINGREQ or SUBSCRIBE may come at any time, so step
// answers it and returns nil.
func (c *remoteBroker) step() []byte {
	c.r.Helper()
	switch first, body := c.frame(); {
	case first == 0xC0 && len(body) == 0:
		c.SendBytes(packet(0xD0))
	case first == 0x82 && len(body) > 2 && body[0]|body[1] != 0 && bytes.Equal(body[2:], append(str(c.filter), 2)):
		c.SendBytes(packet(0x90, body[:2], []byte{2}))
		c.subscribed = true
	default:
		return packet(first, body)
	}
	return nil
}

func (c *remoteBroker) next() (p []byte) {
	c.r.Helper()
	for deadline := time.Now().Add(testutil.Timeout); p == nil; p = c.step() {
		if time.Now().After(deadline) {
			c.r.Fatal("the bridge sends only PINGREQ and SUBSCRIBE")
		}
	}
	return p
}

func (c *remoteBroker) expect(first byte, parts ...[]byte) {
	c.r.Helper()
	if got, want := c.next(), packet(first, parts...); !bytes.Equal(got, want) {
		c.r.Fatalf("the bridge sent % x, want % x", got, want)
	}
}

// expectPublish reads a message and returns its packet identifier, which must not be 0.
func (c *remoteBroker) expectPublish(first byte, topic, payload string) []byte {
	c.r.Helper()
	got := c.next()
	id := got[max(len(got)-len(payload)-2, 0):][:2]
	if id[0]|id[1] == 0 || !bytes.Equal(got, packet(first, str(topic), id, []byte(payload))) {
		c.r.Fatalf("the bridge sent % x, want %#x with the payload %q", got, first, payload)
	}
	return id
}
