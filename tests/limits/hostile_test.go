//go:build slow || long

package limits

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Sockets that never complete a CONNECT use little memory, are closed after the timeout, and do not
// delay other clients. Every case is measured against the memory right after startup, so that
// memory left over from one case does not hide the cost of the next.
func TestUnfinishedConnect(t *testing.T) {
	const sockets = 500
	tlsAddr := porttest.Addr(t)
	b := start(t, append(tlsKeys(t, tlsAddr), "connectTimeout=1s")...)
	before := settledRSS(t, b, afterStart)
	upgrade := []byte("GET /mqtt HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n" +
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: mqtt\r\nSec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==\r\n\r\n")
	for _, c := range []struct {
		name    string
		addr    string
		begin   []byte // sent immediately
		dribble bool   // after begin, send one byte at a time, with pauses
		maxCost int64  // memory limit for all sockets together, in bytes
	}{
		{"CONNECT claims 256 MB", b.TCP, []byte{0x10, 0xFF, 0xFF, 0xFF, 0x7F}, true, 8 * mib},
		{"CONNECT claims 16 KB", b.TCP, []byte{0x10, 0xF0, 0x7F}, true, 12 * mib},
		{"nothing is sent", b.TCP, nil, false, 12 * mib},
		{"TLS: nothing is sent", tlsAddr, nil, false, 16 * mib},
		{"TLS: partial ClientHello", tlsAddr, []byte{0x16, 3, 1, 2, 0, 1, 0, 1, 0xFC, 3, 3}, true, 16 * mib},
		{"WebSocket: partial request", b.WS, upgrade[:len(upgrade)/2], true, 24 * mib},
		{"WebSocket: a frame of 2^62 bytes", b.WS, append(upgrade[:len(upgrade):len(upgrade)],
			0x82, 0xFF, 0x40, 0, 0, 0, 0, 0, 0, 0, 1, 2, 3, 4), true, 24 * mib},
	} {
		t.Run(c.name, func(t *testing.T) {
			var open sync.WaitGroup
			conns := make([]net.Conn, sockets)
			for i := range conns {
				conns[i] = dial(t, c.addr)
				_, _ = conns[i].Write(c.begin) // the broker may have closed it already
				open.Go(func() { _, _ = io.Copy(io.Discard, conns[i]) })
			}
			closed := make(chan struct{})
			go func() {
				open.Wait()
				close(closed)
			}()
			checkServing(t, b)
			peak := rss(t, b)
			testutil.Eventually(t, "every socket is closed", func() bool {
				if c.dribble {
					for _, nc := range conns {
						_, _ = nc.Write([]byte{0})
					}
				}
				peak = max(peak, rss(t, b))
				select {
				case <-closed:
					return true
				default:
					return false
				}
			})
			t.Logf("%d KiB", (peak-before)/kib)
			if peak-before > c.maxCost {
				t.Errorf("%d sockets cost %d KiB, want at most %d", sockets, (peak-before)/kib, c.maxCost/kib)
			}
		})
	}
}

// checkServing fails the test unless a new client can connect, subscribe, publish and receive its
// message.
func checkServing(t *testing.T, b *broker.Broker) {
	t.Helper()
	began := time.Now()
	c := mqtttest.Connect(t, b.TCP, hello(mqtt.V5, ""))
	c.Subscribe("serves", 1)
	if err := echo(c.Conn, "serves"); err != nil {
		t.Error(err)
	}
	c.MustSend(&mqtt.Disconnect{})
	t.Logf("a well-behaved client was served in %s", time.Since(began))
}

// The broker's memory grows with the bytes of a PUBLISH that have arrived, not with the length that
// its header claims.
func TestIncompletePublish(t *testing.T) {
	const (
		clients = 200
		each    = 16 * kib // memory limit for a client that sends only a few bytes
		kept    = 4 * mib  // memory that the runtime keeps after serving its first clients
		sent    = 16 * mib // bytes sent by the one client that sends a lot
		// Memory may grow by this multiple of the bytes sent. That allows for the read buffer, the
		// smaller buffer that it replaced, and the same amount again in uncollected garbage.
		copies = 4
	)
	b := start(t, "maxPacketSizeInByte=268435455", "segmentSize=1GB")
	before := settledRSS(t, b, afterStart)
	begin := []byte{0x32, 0xFF, 0xFF, 0xFF, 0x7E} // claims 254 MB
	conns := make([]net.Conn, clients)
	for i := range conns {
		conns[i] = mqtttest.Connect(t, b.TCP, hello(mqtt.V5, "")).Net()
		write(t, conns[i], begin)
	}
	for range 100 {
		for _, nc := range conns {
			write(t, nc, make([]byte, 10))
		}
	}
	checkServing(t, b)
	if cost := (settledRSS(t, b, before+kept+clients*each) - before - kept) / clients; cost > each {
		t.Errorf("a client that sent 1,000 bytes of 254 MB costs %d bytes, want at most %d", cost, each)
	}
	write(t, conns[0], make([]byte, sent))
	limit := before + kept + clients*each + copies*sent
	if now := settledRSS(t, b, limit); now > limit {
		t.Errorf("%d KiB are resident after receiving %d KiB of one packet, want at most %d", now/kib, sent/kib, limit/kib)
	}
	checkServing(t, b)
}

// The broker stops reading from a client that sends but never reads, so its pending responses stay
// bounded.
func TestAnswersThatAreNotRead(t *testing.T) {
	const (
		clients = 20
		each    = 512 * kib
		// limit on the bytes that a client can send, including the kernel's buffers
		limit = 64 * mib
	)
	b := start(t)
	before := settledRSS(t, b, afterStart)
	var blocked errgroup.Group
	for range clients {
		nc := mqtttest.Connect(t, b.TCP, hello(mqtt.V311, "")).Net()
		blocked.Go(func() error { return sendUntilBlocked(nc, []byte{0xC0, 0}, limit) })
	}
	if err := blocked.Wait(); err != nil {
		t.Fatal(err)
	}
	checkServing(t, b)
	if cost := (settledRSS(t, b, before+clients*each) - before) / clients; cost > each {
		t.Errorf("a client that reads no responses costs %d bytes, want at most %d", cost, each)
	}
}

// sendUntilBlocked repeatedly sends packet without reading, until the write blocks or the broker
// closes the connection.
func sendUntilBlocked(nc net.Conn, packet []byte, limit int) error {
	if err := nc.(*net.TCPConn).SetReadBuffer(4 * kib); err != nil {
		return err
	}
	many := bytes.Repeat(packet, 64*kib/len(packet))
	for sent := 0; sent <= limit; {
		_ = nc.SetWriteDeadline(time.Now().Add(time.Second))
		n, err := nc.Write(many)
		sent += n
		if err != nil {
			return nil
		}
	}
	return fmt.Errorf("a client that reads nothing could send more than %d bytes", limit)
}

func write(t *testing.T, nc net.Conn, b []byte) {
	t.Helper()
	_ = nc.SetWriteDeadline(time.Now().Add(testutil.Timeout))
	if _, err := nc.Write(b); err != nil {
		t.Fatal(err)
	}
}

// tlsKeys returns the settings for a TLS listener at addr.
func tlsKeys(t *testing.T, addr string) []string {
	t.Helper()
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	certFile, keyFile := certtest.SelfSigned(t, "broker").Files()
	return []string{"enableTlsSever=true", "mqttTlsPort=" + port, "sslServerCertFile=" + certFile, "sslServerKeyFile=" + keyFile}
}
