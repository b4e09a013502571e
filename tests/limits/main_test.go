//go:build slow || long

// Package limits tests the resource limits of a broker process: memory, quotas, file descriptors,
// and the effect of misbehaving clients on the broker and on other clients.
//
// The broker is built without the race detector, which would distort memory figures. The clients
// use raw sockets. Because the tests measure a process, they do not run in parallel.
package limits

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const (
	kib = 1 << 10
	mib = 1 << 20

	afterStart = 20 * mib // limit on the result of rss after startup

	// sampleInterval is the time between two measurements of the process.
	sampleInterval = 50 * time.Millisecond
)

// start starts a broker that is suitable for measurements.
func start(t testing.TB, set ...string) *broker.Broker {
	t.Helper()
	return broker.Start(t, broker.Options{Set: set, Program: copyProgram(t)})
}

// copyProgram returns a copy of the binary that is cached in small pages, like one that the kernel
// has read from disk. A file that was written in large blocks can be cached in 2 MB pages, which
// are mapped whole. The same bytes would then measure up to 14 MB more, depending on how they were
// built.
func copyProgram(t testing.TB) string {
	t.Helper()
	original, err := broker.Binary()
	testutil.Must(t, err)
	content, err := os.ReadFile(original)
	testutil.Must(t, err)
	f, err := os.OpenFile(filepath.Join(t.TempDir(), "rocketmqtt"), os.O_CREATE|os.O_WRONLY, 0o700)
	testutil.Must(t, err)
	for block := range slices.Chunk(content, 32*kib) {
		_, err := f.Write(block)
		testutil.Must(t, err)
	}
	// Otherwise the broker's first sync might have to wait for this file.
	testutil.Must(t, errors.Join(f.Sync(), f.Close()))
	return f.Name()
}

// rss returns the broker's resident memory in bytes, without its code. Code is mapped when it first
// runs, so it would be mistaken for a cost of the clients.
func rss(t testing.TB, b *broker.Broker) int64 {
	t.Helper()
	n, err := b.AnonymousRSS()
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// settledRSS waits until the broker's resident memory is stable and does not exceed bound, and
// returns it. The Go runtime collects garbage every two minutes even when idle, and then releases
// excess memory, so there is no point in waiting much longer than that.
func settledRSS(t testing.TB, b *broker.Broker, bound int64) int64 {
	t.Helper()
	const (
		steady = 1500 * time.Millisecond // how long the samples must stay within 1%
		limit  = 150 * time.Second
	)
	last, since := rss(t, b), time.Now()
	testutil.Within(limit, func() bool {
		now := rss(t, b)
		if now > last+last/100 || now < last-last/100 {
			last, since = now, time.Now()
		}
		return time.Since(since) >= steady && now <= bound
	})
	return rss(t, b)
}

// dial connects and sends nothing. The connection is closed when the test ends.
func dial(t testing.TB, addr string) net.Conn {
	t.Helper()
	nc, err := net.DialTimeout("tcp", addr, testutil.Timeout)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	return nc
}

// hello returns a CONNECT without keep-alive, for a session that ends with its connection.
func hello(v mqtt.Version, id string) *mqtt.Connect {
	return &mqtt.Connect{Version: v, CleanStart: true, ClientID: []byte(id), RequestProblem: true}
}

// makePersistent changes a CONNECT so that its session outlives the connection.
func makePersistent(c *mqtt.Connect) *mqtt.Connect {
	c.CleanStart, c.SessionExpiry = false, 3600
	return c
}

// subscribeTo subscribes to a filter, which must be granted. It may be called on any goroutine.
func subscribeTo(c *wire.Conn, filter string, qos byte) error {
	a, err := mqtttest.Call[mqtt.Suback](c, mqtttest.Subscription(1, qos, filter))
	if err == nil && (len(a.Codes) != 1 || a.Codes[0] != mqtt.ReasonCode(qos)) {
		err = fmt.Errorf("SUBACK has codes %v", a.Codes)
	}
	if err != nil {
		return fmt.Errorf("subscribe to %q with QoS %d: %w", filter, qos, err)
	}
	return nil
}

// ping sends PINGREQ and checks that the next packet is PINGRESP.
func ping(c *wire.Conn) error {
	if err := c.Send(wire.Ping{}); err != nil {
		return err
	}
	p, err := c.Read(testutil.Timeout)
	if _, ok := p.(wire.Ping); !ok && err == nil {
		err = fmt.Errorf("PINGREQ was answered with %T", p)
	}
	return err
}

// readEnd reads until the broker closes the connection, and returns the bytes received.
func readEnd(t testing.TB, nc net.Conn) []byte {
	t.Helper()
	_ = nc.SetReadDeadline(time.Now().Add(testutil.Timeout))
	b, err := io.ReadAll(nc)
	if ne := net.Error(nil); errors.As(err, &ne) && ne.Timeout() {
		t.Fatalf("the broker did not close the connection within %s; it sent % x", testutil.Timeout, b)
	}
	return b
}

// echo publishes a QoS 1 message to a topic that c is subscribed to, and receives it.
func echo(c *wire.Conn, topic string) error {
	if err := c.Send(&mqtt.Publish{QoS: 1, PacketID: 1, Topic: []byte(topic), Payload: make([]byte, 100)}); err != nil {
		return err
	}
	for range 2 { // PUBACK and PUBLISH, in either order
		p, err := c.Read(testutil.Timeout)
		if err != nil {
			return err
		}
		if m, ok := p.(*mqtt.Publish); ok {
			if err := c.Send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: m.PacketID}); err != nil {
				return err
			}
		}
	}
	return nil
}
