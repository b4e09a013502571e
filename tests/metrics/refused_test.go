//go:build slow || long

package metrics

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Every refused connection, closed connection and refused publish is counted under its reason.
func TestRefused(t *testing.T) {
	b := start(t, "maxConn=2", "username=u", "secretKey=k", "bindAddress=127.0.0.1", "allowAnonymous=true", "maxSessions=1")
	refused := func(change func(*mqtt.Connect), want mqtt.ReasonCode) {
		t.Helper()
		c := dial(t, b)
		p := &mqtt.Connect{Version: mqtt.V5, CleanStart: true, ClientID: []byte("x")}
		change(p)
		c.MustSend(p)
		if a := mqtttest.Expect[mqtt.Connack](c); a.Code != want {
			t.Fatalf("CONNACK %v, want %v", a.Code, want)
		}
		_ = c.Close()
		expect(t, b, "the connection is gone", values{"connections_open": 0})
	}
	for range 3 {
		refused(func(p *mqtt.Connect) { p.HasUsername, p.Username = true, []byte("nobody") }, mqtt.BadUserNameOrPassword)
	}
	refused(func(p *mqtt.Connect) { p.HasAuthMethod, p.AuthMethod = true, []byte("x") }, mqtt.BadAuthMethod)
	nc, err := net.Dial("tcp", b.TCP)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := fmt.Fprint(nc, "GET / HTTP/1.1\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	expect(t, b, "the non-MQTT connection is counted", values{`connections_refused_total{reason="protocol"}`: 1})
	_ = nc.Close()
	ws, err := net.Dial("tcp", b.WS)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = ws.Close() }()
	if _, err := fmt.Fprint(ws, "GET /mqtt HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	expect(t, b, "the failed WebSocket handshake is counted",
		values{`connections_refused_total{reason="handshake"}`: 1, "connections_open": 0})

	connect(t, b, "first")
	first := connect(t, b, "first", mqtttest.Persistent)
	expect(t, b, "one connection is left", values{`connections_closed_total{reason="taken_over"}`: 1, "connections_open": 1})
	refused2 := dial(t, b)
	p := &mqtt.Connect{Version: mqtt.V5, ClientID: []byte("second")}
	mqtttest.Persistent(p)
	refused2.MustSend(p)
	refused2.ExpectClose()
	_ = refused2.Close()
	expect(t, b, "the connection is gone", values{"connections_open": 1})
	connect(t, b, "second")
	third := dial(t, b)
	third.MustSend(p)
	third.ExpectClose()
	if code, body, err := get(b, "/readyz"); code != 503 || body != "the maxConn limit of 2 connections has been reached\n" {
		t.Errorf("/readyz: %d %q %v", code, body, err)
	}
	first.MustSend(&mqtt.Publish{QoS: 1, PacketID: 1, Topic: []byte("$SYS/x")})
	first.ExpectCode(mqtt.PUBACK, mqtt.TopicNameInvalid)
	first.MustSend(p) // a second CONNECT
	if d := mqtttest.Expect[mqtt.Disconnect](first); d.Code != mqtt.ProtocolError {
		t.Fatalf("DISCONNECT %v", d.Code)
	}
	expect(t, b, "everything is counted", values{
		`connections_refused_total{reason="login"}`: 3, `connections_refused_total{reason="unsupported"}`: 1,
		`connections_refused_total{reason="protocol"}`:  1,
		`connections_refused_total{reason="handshake"}`: 1, `connections_refused_total{reason="quota"}`: 1,
		`connections_refused_total{reason="limit"}`:       1,
		`connections_refused_total{reason="unavailable"}`: 0, `connections_closed_total{reason="protocol"}`: 1,
		`publishes_refused_total{reason="topic"}`: 1, `publishes_refused_total{reason="full"}`: 0, "connects_total": 3,
	})
}

// Every message is either sent, or counted as dropped under its reason.
func TestDropped(t *testing.T) {
	b := start(t, "highWater=65536")
	small := connect(t, b, "small", func(p *mqtt.Connect) { p.MaximumPacketSize = 100 })
	small.Subscribe("small", 1)
	late := connect(t, b, "late", mqtttest.Persistent)
	late.Subscribe("late", 1)
	_ = late.Close()
	deaf := connect(t, b, "deaf")
	deaf.Subscribe("deaf", 0)
	expect(t, b, "the late client is offline", values{"sessions_connected": 2})

	pub := connect(t, b, "pub")
	for range 3 {
		pub.Publish("small", strings.Repeat("x", 200), 1)
	}
	for range 4 {
		pub.MustSend(&mqtt.Publish{QoS: 1, PacketID: 1, Topic: []byte("late"), HasMessageExpiry: true, MessageExpiry: 1})
		pub.ExpectCode(mqtt.PUBACK, mqtt.Success)
	}
	const n, size = 1000, 64 << 10 // far more than the socket buffers hold
	payload := make([]byte, size)
	for range n {
		pub.Publish("deaf", string(payload), 0)
	}
	var dropped float64
	testutil.Eventually(t, "every message for the deaf client was sent or dropped", func() bool {
		v := scrape(t, b)
		dropped = v[`messages_dropped_total{reason="full"}`]
		return dropped > 0 && dropped+v[`messages_sent_total{qos="0"}`] == n && v[`messages_received_total{qos="0"}`] == n
	})
	testutil.Eventually(t, "the messages have expired", func() bool {
		back := connect(t, b, "late", mqtttest.Persistent)
		defer func() { _ = back.Close() }()
		back.MustSend(&mqtt.Subscribe{PacketID: 2, Filters: []mqtt.SubscribeFilter{{Filter: []byte("other")}}})
		for {
			p, err := back.Read(testutil.Timeout)
			if err != nil {
				t.Fatal(err)
			}
			if _, ok := p.(*mqtt.Suback); ok {
				break
			}
		}
		return scrape(t, b)[`messages_dropped_total{reason="expired"}`] == 4
	})
	expect(t, b, "the final drop counts are correct",
		values{`messages_dropped_total{reason="too_large"}`: 3, `messages_dropped_total{reason="full"}`: dropped})
}

// The lag of a subscriber that does not acknowledge reflects the messages that it has not yet
// received. The lag drops to zero once the subscriber acknowledges.
func TestCatchUp(t *testing.T) {
	b := start(t)
	sub := connect(t, b, "sub", func(p *mqtt.Connect) { p.ReceiveMaximum = 2 })
	sub.Subscribe("t", 1)
	pub := connect(t, b, "pub")
	before := scrape(t, b)["store_next_offset"]
	for range 10 {
		pub.Publish("t", "", 1)
	}
	testutil.Eventually(t, "the subscriber lags", func() bool {
		v := scrape(t, b)
		lag := v["catch_up_lag_offsets"]
		return v["catching_up_sessions"] == 1 && v["catch_ups_total"] == 1 && v[`inflight_messages{direction="out"}`] == 2 &&
			// the first two were delivered; checkpoints add extra records
			lag >= 8 && lag <= v["store_next_offset"]-before-2
	})
	for range 10 {
		sub.Receive()
	}
	expect(t, b, "the subscriber has caught up", values{
		"catching_up_sessions": 0, "catch_up_lag_offsets": 0, `inflight_messages{direction="out"}`: 0,
	})
}
