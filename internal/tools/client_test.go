package tools

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const testTimeout = 30 * time.Second

// broker is a fake broker for one connection, scripted by the test.
type broker struct {
	t  *testing.T
	nc net.Conn
	in *bufio.Reader
}

// await reads until it receives a packet of the given type, and returns the packet's body.
func (b *broker) await(want mqtt.Type) []byte {
	for {
		// the whole fixed header, because all packets are under 128 bytes
		first, err := b.in.Peek(2)
		if err != nil {
			b.t.Errorf("the client sent no %v: %v", want, err)
			return nil
		}
		h, n, err := mqtt.ParseHeader(first)
		if err != nil || n == 0 {
			b.t.Errorf("% x: %v", first, err)
			return nil
		}
		packet := make([]byte, n+h.Length)
		if _, err := io.ReadFull(b.in, packet); err != nil {
			b.t.Error(err)
			return nil
		}
		if h.Type == want {
			return packet[n:]
		}
		if h.Type == mqtt.DISCONNECT {
			b.t.Errorf("the client disconnected without sending %v", want)
			return nil
		}
	}
}

func (b *broker) send(packets ...interface {
	Append(dst []byte, v mqtt.Version) []byte
},
) {
	var out []byte
	for _, p := range packets {
		out = p.Append(out, mqtt.V5)
	}
	if _, err := b.nc.Write(out); err != nil {
		b.t.Error(err)
	}
}

// serve starts a fake broker that accepts one client, reads its CONNECT, runs script and closes the
// connection. It returns a Connector for that broker.
func serve(t *testing.T, script func(b *broker)) *Connector {
	t.Helper()
	l, err := net.Listen("tcp", "localhost:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		nc, err := l.Accept()
		if err != nil {
			return
		}
		defer nc.Close()
		b := &broker{t, nc, bufio.NewReader(nc)}
		b.await(mqtt.CONNECT)
		script(b)
	}()
	t.Cleanup(func() {
		_ = l.Close() // unblocks Accept if the client never connected
		<-ended
	})
	c, err := NewConnector(&ConnectionFlags{URL: "mqtt://" + l.Addr().String()}, Source{}, nil, Env{})
	testutil.Must(t, err)
	return c
}

func connect(t *testing.T, to *Connector, o ClientOptions) *Client {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	c, err := to.Dial(ctx, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// Publishes in flight fail with an error when the connection is lost.
func TestLostConnection(t *testing.T) {
	var outcomes []bool
	c := connect(t, serve(t, func(b *broker) {
		b.send(&mqtt.Connack{})
		b.await(mqtt.PUBLISH)
		b.await(mqtt.PUBLISH)
	}), ClientOptions{Window: 2, Sent: func() {}, Finished: func(_ *mqtt.Publish, ok bool) { outcomes = append(outcomes, ok) }})
	err := c.Publish(t.Context(), func() (*mqtt.Publish, time.Duration) { return &mqtt.Publish{Topic: []byte("a"), QoS: 1}, 0 })
	if err == nil || !strings.Contains(err.Error(), "the broker closed the connection") {
		t.Errorf("Publish returned %v", err)
	}
	testutil.Must(t, c.Flush(t.Context()))
	if !slices.Equal(outcomes, []bool{false, false}) {
		t.Errorf("got the outcomes %v, want two failures", outcomes)
	}
}

// bench measures latency from the call of next, which must not precede a wait for the window.
func TestFullWindow(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	errSilent := errors.New("the broker is silent")
	c := connect(t, serve(t, func(b *broker) {
		b.send(&mqtt.Connack{})
		b.await(mqtt.PUBLISH)
		cancel(errSilent)
		b.await(mqtt.DISCONNECT)
	}), ClientOptions{Window: 1, Sent: func() {}, Finished: func(*mqtt.Publish, bool) {}})
	created := 0
	_ = c.Publish(ctx, func() (*mqtt.Publish, time.Duration) {
		created++
		return &mqtt.Publish{Topic: []byte("a"), QoS: 1}, 0
	})
	if err := c.Flush(ctx); !errors.Is(err, errSilent) {
		t.Errorf("Flush returned %v, want %v", err, errSilent)
	}
	c.Close()
	if created != 1 {
		t.Errorf("%d messages were created for a window of 1", created)
	}
}

// Messages that arrive after the count of -C are not acknowledged, so a persistent session
// keeps them for the next connection.
func TestNoMoreMessages(t *testing.T) {
	acked := make(chan []byte, 1)
	o := serve(t, func(b *broker) {
		b.send(&mqtt.Connack{}, &mqtt.Publish{Topic: []byte("a"), QoS: 1, PacketID: 1},
			&mqtt.Publish{Topic: []byte("a"), QoS: 1, PacketID: 2})
		acked <- b.await(mqtt.PUBACK)
		if left := b.await(mqtt.DISCONNECT); len(left) > 0 {
			t.Errorf("unexpected DISCONNECT body % x", left)
		}
	})
	var out strings.Builder
	status := Sub(t.Context(), []string{"-L", "mqtt://" + o.node.Addr, "-t", "a", "-v", "-C", "1"}, Env{Stdout: &out, Stderr: &out})
	if status != exitOK || strings.Count(out.String(), "\n") != 1 {
		t.Errorf("exit status %d: %q", status, &out)
	}
	if id := <-acked; len(id) < 2 || id[1] != 1 {
		t.Errorf("acknowledged: % x", id)
	}
}

// A QoS 2 message that is resent before its PUBREL is delivered only once.
func TestQoS2IsDeliveredOnce(t *testing.T) {
	o := serve(t, func(b *broker) {
		p := &mqtt.Publish{Topic: []byte("a"), QoS: 2, PacketID: 1}
		b.send(&mqtt.Connack{}, p)
		b.await(mqtt.PUBREC)
		p.Dup = true
		b.send(p)
		b.await(mqtt.PUBREC)
		b.send(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: 1})
		b.await(mqtt.PUBCOMP)
	})
	got := 0
	testutil.Receive(t, connect(t, o, ClientOptions{Received: func(*mqtt.Publish) { got++ }}).ended)
	if got != 1 {
		t.Errorf("the message was delivered %d times", got)
	}
}

// The client uses the Server Keep Alive from the CONNACK.
func TestKeepAlive(t *testing.T) {
	asked := make(chan struct{})
	connect(t, serve(t, func(b *broker) {
		second := uint16(1)
		b.send(&mqtt.Connack{ServerKeepAlive: &second})
		b.await(mqtt.PINGREQ)
		close(asked)
	}), ClientOptions{})
	testutil.Receive(t, asked)
}

// Dial returns the broker's reason for a refusal, and honors the caller's deadline if the broker
// does not respond.
func TestRefused(t *testing.T) {
	_, err := serve(t, func(b *broker) { b.send(&mqtt.Connack{Code: mqtt.Banned, Reason: "go away"}) }).Dial(t.Context(), ClientOptions{})
	var refused *client.Refusal
	if !errors.As(err, &refused) || refused.Code != mqtt.Banned || !strings.Contains(err.Error(), `"go away"`) {
		t.Errorf("%v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	silent := serve(t, func(b *broker) { _, _ = b.in.Peek(1) })
	if _, err := silent.Dial(ctx, ClientOptions{}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%v", err)
	}
}
