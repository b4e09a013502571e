package conformance

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/coder/websocket"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func transportTests() []test {
	return []test{
		{"6.0.0-1", "6.0.0-1", binaryFrames},
		{"6.0.0-2", "6.0.0-2", framesAndPackets},
		{"6.0.0-4", "6.0.0-4", subProtocol},
		{"7.1.1-1", "4.2.0-1", transports},
		{"7.0.0-1", "", bridgeIsClient},
	}
}

// dialWS opens a WebSocket connection to the broker that requires no authentication.
func (r *run) dialWS(protocols ...string) *websocket.Conn {
	r.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	ws, _, err := websocket.Dial(ctx, r.open.WSURL(), &websocket.DialOptions{Subprotocols: protocols})
	if err != nil {
		r.Fatal(err)
	}
	ws.SetReadLimit(-1)
	r.Cleanup(func() { _ = ws.CloseNow() })
	return ws
}

func (r *run) write(ws *websocket.Conn, kind websocket.MessageType, b []byte) {
	r.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	if err := ws.Write(ctx, kind, b); err != nil {
		r.Fatal(err)
	}
}

// readWS reads binary frames until it has at least n bytes.
func (r *run) readWS(ws *websocket.Conn, n int) []byte {
	r.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	var got []byte
	for len(got) < n {
		kind, b, err := ws.Read(ctx)
		if err != nil || kind != websocket.MessageBinary {
			r.Fatalf("read a frame of type %v: %v", kind, err)
		}
		got = append(got, b...)
	}
	return got
}

// The broker sends binary frames, and closes the connection on a text frame, both before and after
// CONNECT.
func binaryFrames(r *run) {
	hello := r.hello("").Append(nil, r.v)
	for _, before := range [][]byte{nil, hello} {
		ws := r.dialWS("mqtt")
		if before != nil {
			r.write(ws, websocket.MessageBinary, before)
			r.readWS(ws, 4)
		}
		r.write(ws, websocket.MessageText, slices.Concat(hello, []byte{0xC0, 0}))
		ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
		for {
			if _, b, err := ws.Read(ctx); err != nil {
				if ctx.Err() != nil {
					r.Error("the connection was not closed")
				}
				break
			} else if bytes.Contains(b, []byte{0xD0, 0}) {
				r.Error("a packet in a text frame was answered")
			}
		}
		cancel()
	}
}

// The same packets are split into frames of various sizes, from one byte per frame to all packets
// in one frame.
func framesAndPackets(r *run) {
	for _, size := range []int{1, 2, 5, 100, 1000} {
		packets := slices.Concat(
			r.hello(fmt.Sprint(size)).Append(nil, r.v),
			packet(0x82, []byte{0, 1}, r.props(), str(fmt.Sprint(r.topic, "/", size)), []byte{0}),
			packet(0x30, str(fmt.Sprint(r.topic, "/", size)), r.props(), bytes.Repeat([]byte("x"), 300)),
			packet(0xC0),
		)
		ws := r.dialWS("mqtt")
		for piece := range slices.Chunk(packets, size) {
			r.write(ws, websocket.MessageBinary, piece)
		}
		// CONNACK comes first. The message may arrive before or after PINGRESP, because it goes
		// through the store.
		got := r.readWS(ws, 300)
		for !bytes.Contains(got, []byte{0xD0, 0}) || !bytes.Contains(got, bytes.Repeat([]byte("x"), 300)) {
			got = append(got, r.readWS(ws, 1)...)
		}
		if got[0] != 0x20 {
			r.Errorf("frames of %d bytes: read % x", size, got)
		}
	}
}

func subProtocol(r *run) {
	for _, offered := range [][]string{{"mqtt"}, {"chat", "mqtt"}} {
		if got := r.dialWS(offered...).Subprotocol(); got != "mqtt" {
			r.Errorf("offered %v, and the broker chose %q", offered, got)
		}
	}
}

// A large message arrives intact in both directions, over both TCP and WebSocket.
func transports(r *run) {
	payload := make([]byte, 300_000)
	for i := range payload {
		payload[i] = byte(i * i >> 8)
	}
	ws := r.dialWS("mqtt")
	over := &client{mqtttest.New(r, websocket.NetConn(context.Background(), ws, websocket.MessageBinary), r.v), r}
	over.MustSend(r.hello("ws"))
	mqtttest.Expect[mqtt.Connack](over)
	tcp := r.connect("tcp")
	for _, c := range []*client{over, tcp} {
		c.Subscribe(r.topic, 1)
	}
	for _, c := range []*client{over, tcp} {
		c.MustSend(&mqtt.Publish{Topic: []byte(r.topic), Payload: payload, QoS: 0})
		for _, sub := range []*client{over, tcp} {
			if p := mqtttest.Expect[mqtt.Publish](sub); !bytes.Equal(p.Payload, payload) {
				r.Errorf("received %d bytes that differ from the payload sent", len(p.Payload))
			}
		}
	}
}
