//go:build long

package limits

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	quicgo "github.com/quic-go/quic-go"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/quic"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// openQUIC connects an MQTT client.
func openQUIC(t testing.TB, b *broker.Secure) (*wire.Conn, error) {
	t.Helper()
	nc, err := quic.Dial(t.Context(), "127.0.0.1:"+b.QUICPort, "127.0.0.1", b.Client)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { _ = nc.Close() })
	c := wire.New(nc, mqtt.V5)
	err = c.Send(hello(mqtt.V5, ""))
	if err == nil {
		_, err = mqtttest.Read[mqtt.Connack](c)
	}
	return c, err
}

func TestQUICMemoryPerConnection(t *testing.T) {
	const clients = 3000
	b := broker.StartSecure(t, broker.Options{NoRace: true})
	var before int64
	for i := -200; i < clients; i++ {
		if i == 0 {
			before = rss(t, b.Broker)
		}
		_, err := openQUIC(t, b)
		testutil.Must(t, err)
	}
	// memory.Budget.QUIC relies on this bound.
	if each := (rss(t, b.Broker) - before) / clients; each > 160*kib {
		t.Errorf("a connection needs %d KiB", each/kib)
	} else {
		t.Logf("%d KiB per connection", each/kib)
	}
}

// deaf is a socket that receives nothing, like the sender of packets with a forged address.
type deaf struct{ net.PacketConn }

func (d deaf) ReadFrom(b []byte) (int, net.Addr, error) {
	for {
		if _, _, err := d.PacketConn.ReadFrom(b); err != nil {
			return 0, nil, err
		}
	}
}

// floodQUIC starts handshakes for 15 s, and calls use with each connection that it gets.
func floodQUIC(t *testing.T, b *broker.Secure, hears bool, use func(*quicgo.Conn)) {
	t.Helper()
	socket, err := net.ListenPacket("udp", "127.0.0.1:0")
	testutil.Must(t, err)
	defer socket.Close()
	transport, timeout := &quicgo.Transport{Conn: socket}, time.Second
	if !hears {
		transport.Conn, timeout = deaf{socket}, 20*time.Millisecond
	}
	defer transport.Close()
	to, err := net.ResolveUDPAddr("udp", "127.0.0.1:"+b.QUICPort)
	testutil.Must(t, err)
	var all sync.WaitGroup
	var tried, completed atomic.Int64
	for range 64 {
		all.Go(func() {
			for began := time.Now(); time.Since(began) < 15*time.Second; tried.Add(1) {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				if c, err := transport.Dial(ctx, to, b.Client, nil); err == nil {
					completed.Add(1)
					use(c)
					defer c.CloseWithError(0, "") //nolint:errcheck // it cannot fail
				}
				cancel()
			}
		})
	}
	all.Wait()
	t.Logf("%d handshakes, of which %d were completed", tried.Load(), completed.Load())
}

func TestQUICHandshakeFlood(t *testing.T) {
	const limit = 64 * mib
	b := broker.StartSecure(t, broker.Options{Program: copyProgram(t), Set: []string{fmt.Sprint("memoryLimit=", limit)}})
	first, err := openQUIC(t, b)
	testutil.Must(t, err)
	floodQUIC(t, b, false, nil)
	_, err = openQUIC(t, b) // unproven addresses do not lock anyone out
	testutil.Must(t, err)
	floodQUIC(t, b, true, func(*quicgo.Conn) {})
	floodQUIC(t, b, true, func(c *quicgo.Conn) {
		if s, err := c.OpenStream(); err == nil {
			_, _ = s.Write(hello(mqtt.V5, "").Append(nil, mqtt.V5))
		}
	})
	testutil.Must(t, ping(first))
	testutil.Eventually(t, "a new client is admitted", func() bool {
		c, err := openQUIC(t, b)
		return err == nil && ping(c) == nil
	})
	peak, err := b.PeakRSS()
	testutil.Must(t, err)
	t.Logf("peak: %d MiB of %d", peak/mib, limit/mib)
	if peak >= limit {
		t.Error("resident memory has exceeded memoryLimit")
	}
}
