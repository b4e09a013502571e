//go:build slow || long

package limits

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// The broker survives arbitrary input from clients, and does not leak memory or file descriptors.
func TestGarbage(t *testing.T) {
	const (
		rounds = 10
		conns  = 400 // per round
		seed   = 1   // fixed, so that failures are reproducible
		growth = 8 * mib
	)
	// the broker logs an error when it refuses a retained message
	b := broker.Start(t, broker.Options{NoRace: true, AllowErrors: true})
	victim := mqtttest.Connect(t, b.TCP, hello(mqtt.V5, "bystander"))
	sendGarbage(t, b, conns, seed)
	descriptors := openDescriptors(t, b)
	before := settledRSS(t, b, afterStart)
	for round := range rounds {
		sendGarbage(t, b, conns, seed+uint64(round)+1)
		if err := ping(victim.Conn); err != nil {
			t.Fatalf("ping from a well-behaved client failed: %v", err)
		}
	}
	testutil.Eventually(t, "the file descriptors are released", func() bool { return openDescriptors(t, b) <= descriptors })
	after := settledRSS(t, b, before+growth)
	t.Logf("%d KiB after %d connections, %d KiB after %d more", before/kib, conns, after/kib, rounds*conns)
	if after > before+growth {
		t.Errorf("resident memory grew by %d KiB", (after-before)/kib)
	}
	checkServing(t, b)
}

// sendGarbage sends garbage on the given number of connections, and waits until the broker has
// closed all of them.
func sendGarbage(t *testing.T, b *broker.Broker, conns int, seed uint64) {
	t.Helper()
	var all errgroup.Group
	all.SetLimit(32)
	for i := range conns {
		all.Go(func() error {
			rng := rand.New(rand.NewPCG(seed, uint64(i)))
			nc, err := net.DialTimeout("tcp", b.TCP, testutil.Timeout)
			if err != nil {
				return err
			}
			defer nc.Close()
			return sendInPieces(rng, nc, input(rng))
		})
	}
	if err := all.Wait(); err != nil {
		t.Fatalf("seed %d: %v", seed, err)
	}
}

// input returns the bytes that one connection sends: random bytes, a valid CONNECT followed by
// random bytes, or a sequence of valid packets that is corrupted in a few places.
func input(rng *rand.Rand) []byte {
	switch rng.IntN(4) {
	case 0:
		return noise(rng, 1+rng.IntN(4000))
	case 1:
		v := version(rng)
		return append(hello(v, fmt.Sprint("garbage", rng.IntN(50))).Append(nil, v), noise(rng, 1+rng.IntN(4000))...)
	}
	b := conversation(rng)
	for range rng.IntN(4) {
		b = corrupt(rng, b)
	}
	return b
}

func noise(rng *rand.Rand, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(rng.Uint32())
	}
	return b
}

func version(rng *rand.Rand) mqtt.Version {
	return []mqtt.Version{mqtt.V31, mqtt.V311, mqtt.V5}[rng.IntN(3)]
}

// conversation returns a valid CONNECT followed by other valid packets.
func conversation(rng *rand.Rand) []byte {
	v := version(rng)
	c := hello(v, fmt.Sprint("garbage", rng.IntN(50)))
	if rng.IntN(3) == 0 {
		makePersistent(c)
	}
	b := c.Append(nil, v)
	for i := range rng.IntN(30) {
		b = somePacket(rng, uint16(i+1)).Append(b, v)
	}
	return b
}

func somePacket(rng *rand.Rand, id uint16) wire.Packet {
	filter := []byte([]string{"g/1", "g/+", "#", "$share/s/g/#"}[rng.IntN(4)])
	switch rng.IntN(6) {
	case 0:
		return &mqtt.Subscribe{PacketID: id, Filters: []mqtt.SubscribeFilter{{Filter: filter, QoS: byte(rng.IntN(3))}}}
	case 1:
		return &mqtt.Unsubscribe{PacketID: id, Filters: [][]byte{filter}}
	case 2:
		return wire.Ping{}
	case 3:
		return &mqtt.Ack{Type: []mqtt.Type{mqtt.PUBACK, mqtt.PUBREC, mqtt.PUBREL, mqtt.PUBCOMP}[rng.IntN(4)], PacketID: id}
	}
	p := &mqtt.Publish{Topic: []byte("g/1"), QoS: byte(rng.IntN(3)), Payload: noise(rng, rng.IntN(500))}
	if p.QoS > 0 {
		p.PacketID = id
	}
	p.User = []mqtt.UserProperty{{Key: []byte("name"), Value: []byte("value")}}
	return p
}

// corrupt changes one byte, or deletes, repeats or inserts a few bytes.
func corrupt(rng *rand.Rand, b []byte) []byte {
	if len(b) == 0 {
		return b
	}
	at := rng.IntN(len(b))
	end := min(len(b), at+1+rng.IntN(20))
	switch rng.IntN(4) {
	case 0:
		b[at] = byte(rng.Uint32())
		return b
	case 1:
		return slices.Delete(b, at, end)
	case 2:
		return slices.Insert(b, at, slices.Clone(b[at:end])...)
	}
	return slices.Insert(b, at, noise(rng, end-at)...)
}

// sendInPieces writes b in chunks of random size, half-closes the connection, and reads until the
// broker closes it.
func sendInPieces(rng *rand.Rand, nc net.Conn, b []byte) error {
	_ = nc.SetDeadline(time.Now().Add(testutil.Timeout))
	for len(b) > 0 {
		n := min(len(b), 1+rng.IntN(1000))
		if _, err := nc.Write(b[:n]); err != nil {
			return nil // the broker closed the connection
		}
		b = b[n:]
	}
	_ = nc.(*net.TCPConn).CloseWrite()
	_, err := io.Copy(io.Discard, nc)
	if ne, ok := err.(net.Error); ok && ne.Timeout() { //nolint:errorlint // net.Error is what net returns
		return fmt.Errorf("the broker did not close a half-closed connection within %s", testutil.Timeout)
	}
	return nil
}
