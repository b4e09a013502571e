package client

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const patience = 30 * time.Second

// broker is the other end of one connection; a test says what it does.
type broker struct {
	t  *testing.T
	nc net.Conn
	in *bufio.Reader
}

// await reads until a packet of this type comes, and returns its body.
func (b *broker) await(want mqtt.Type) []byte {
	for {
		first, err := b.in.Peek(2) // the header of a packet below 128 bytes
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
			b.t.Errorf("the client left without %v", want)
			return nil
		}
	}
}

func (b *broker) say(packets ...interface {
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

// serve has a broker that greets one client and then does what it is told; it closes at the end.
func serve(t *testing.T, then func(b *broker)) *Options {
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
		then(b)
	}()
	t.Cleanup(func() {
		_ = l.Close() // the client may never have come
		<-ended
	})
	return &Options{Addr: l.Addr().String(), Connect: mqtt.Connect{Version: mqtt.V5, ClientID: []byte("c"), ReceiveMaximum: 10}}
}

func connect(t *testing.T, o *Options) *Client {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	c, err := Dial(ctx, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() }) // it may have ended
	return c
}

// Who waits for an answer when the connection ends is told that none comes.
func TestLostConnection(t *testing.T) {
	c := connect(t, serve(t, func(b *broker) {
		b.say(&mqtt.Connack{})
		b.await(mqtt.PUBLISH)
		b.await(mqtt.PUBLISH)
	}))
	told := make(chan error, 2)
	for range 2 {
		if err := c.Publish(t.Context(), &mqtt.Publish{Topic: []byte("a"), QoS: 1}, func(_ *mqtt.Ack, err error) { told <- err }); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		if err := <-told; err == nil || !strings.Contains(err.Error(), "the broker closed the connection") {
			t.Errorf("it was told %v", err)
		}
	}
	if err := c.Flush(t.Context()); err != nil {
		t.Error(err)
	}
	if err := c.Publish(t.Context(), &mqtt.Publish{Topic: []byte("a"), QoS: 1}, nil); err == nil {
		t.Error("a message is taken after the end")
	}
}

// A message that is one too many is not acknowledged, so a session has it for the next connection.
func TestNoMoreMessages(t *testing.T) {
	acked := make(chan []byte, 1)
	o := serve(t, func(b *broker) {
		b.say(&mqtt.Connack{}, &mqtt.Publish{Topic: []byte("a"), QoS: 1, PacketID: 1}, &mqtt.Publish{Topic: []byte("a"), QoS: 1, PacketID: 2})
		acked <- b.await(mqtt.PUBACK)
		if left := b.await(mqtt.DISCONNECT); len(left) > 0 {
			t.Errorf("it left with % x", left)
		}
	})
	got := 0
	o.Message = func(*mqtt.Publish) bool { got++; return false }
	c := connect(t, o)
	<-c.Ended()
	if err := c.Err(); err != nil || got != 1 {
		t.Errorf("%d messages, %v", got, err)
	}
	if id := <-acked; len(id) < 2 || id[1] != 1 {
		t.Errorf("acknowledged: % x", id)
	}
}

// A message of QoS 2 that comes again before it is released is the same one.
func TestQoS2ComesOnce(t *testing.T) {
	o := serve(t, func(b *broker) {
		p := &mqtt.Publish{Topic: []byte("a"), QoS: 2, PacketID: 1}
		b.say(&mqtt.Connack{}, p)
		b.await(mqtt.PUBREC)
		p.Dup = true
		b.say(p)
		b.await(mqtt.PUBREC)
		b.say(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: 1})
		b.await(mqtt.PUBCOMP)
	})
	got := 0
	o.Message = func(*mqtt.Publish) bool { got++; return true }
	c := connect(t, o)
	<-c.Ended()
	if got != 1 {
		t.Errorf("it came %d times", got)
	}
}

// The keep-alive that the broker asks for holds.
func TestKeepAlive(t *testing.T) {
	asked := make(chan struct{})
	connect(t, serve(t, func(b *broker) {
		second := uint16(1)
		b.say(&mqtt.Connack{ServerKeepAlive: &second})
		b.await(mqtt.PINGREQ)
		close(asked)
	}))
	<-asked
}

// A broker that refuses is quoted, and one that says nothing is not waited for longer than the caller wants.
func TestRefused(t *testing.T) {
	_, err := Dial(t.Context(), serve(t, func(b *broker) { b.say(&mqtt.Connack{Code: mqtt.Banned, Reason: "go away"}) }))
	var refused *Refusal
	if !errors.As(err, &refused) || refused.Code != mqtt.Banned || !strings.Contains(err.Error(), `"go away"`) {
		t.Errorf("%v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := Dial(ctx, serve(t, func(b *broker) { _, _ = b.in.Peek(1) })); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%v", err)
	}
}
