// Package clientrelay is a TCP proxy between MQTT clients and a broker. It injects network faults,
// and stands in for a load balancer.
package clientrelay

import (
	"bufio"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Relay forwards whole packets until a fault is injected. Its methods are safe for concurrent use.
type Relay struct {
	// Addr is the address to which the clients connect.
	Addr string

	running sync.WaitGroup

	mu       sync.Mutex
	target   string
	blocked  bool
	numbered bool
	links    map[*link]struct{}
	lost     int // packets that LoseNext has dropped
}

// link is a client's connection, paired with the relay's connection to the broker.
type link struct {
	client, broker net.Conn

	// Guarded by Relay.mu.
	halfOpen bool      // the broker must not learn that the client is gone
	lose     mqtt.Type // the next packet of this type ends the connection; 0 for none

	// Used only by the goroutine that reads from the client.
	isV5           bool
	subscriptionID uint32
}

// New starts a relay to the broker at target. It is closed when the test ends.
func New(t testing.TB, target string) *Relay {
	t.Helper()
	r := &Relay{Addr: porttest.Addr(t), target: target, links: map[*link]struct{}{}}
	listener, err := net.Listen("tcp", r.Addr)
	testutil.Must(t, err)
	r.running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return // the listener was closed
			}
			r.running.Go(func() { r.serve(client) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		r.Block()
		r.running.Wait()
	})
	return r
}

func (r *Relay) serve(client net.Conn) {
	defer func() { _ = client.Close() }()
	r.mu.Lock()
	target, blocked := r.target, r.blocked
	r.mu.Unlock()
	if blocked {
		return
	}
	broker, err := net.DialTimeout("tcp", target, testutil.Timeout)
	if err != nil {
		return
	}
	l := &link{client: client, broker: broker}
	defer r.remove(l)
	if !r.add(l) {
		return
	}

	r.running.Go(func() {
		forward(client, broker, func(h mqtt.Header, packet, body []byte) []byte { return r.fromClient(l, h, packet, body) })
		r.mu.Lock()
		defer r.mu.Unlock()
		if !l.halfOpen {
			_ = broker.Close()
		}
	})
	forward(broker, client, func(h mqtt.Header, packet, _ []byte) []byte { return r.fromBroker(l, h, packet) })
}

// add registers a link and reports whether it may be used. Block may have been called meanwhile.
func (r *Relay) add(l *link) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.links[l] = struct{}{}
	return !r.blocked
}

func (r *Relay) remove(l *link) {
	l.close()
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.links, l)
}

func (l *link) close() {
	_ = l.client.Close()
	_ = l.broker.Close()
}

// forward writes what edit returns for each packet, until src ends or is malformed. It ignores
// write errors, because the goroutine that reads dst sees the same failure.
func forward(src, dst net.Conn, edit func(h mqtt.Header, packet, body []byte) []byte) {
	in := bufio.NewReader(src)
	for {
		h, packet, err := readPacket(in)
		if err != nil {
			return
		}
		_, _ = dst.Write(edit(h, packet, packet[len(packet)-h.Length:]))
	}
}

func readPacket(in *bufio.Reader) (h mqtt.Header, packet []byte, err error) {
	for peeked, headerSize := 1, 0; ; peeked++ {
		start, err := in.Peek(peeked)
		if err == nil {
			h, headerSize, err = mqtt.ParseHeader(start)
		}
		if err != nil {
			return h, nil, err
		}
		if headerSize > 0 {
			packet = make([]byte, headerSize+h.Length)
			_, err = io.ReadFull(in, packet)
			return h, packet, err
		}
	}
}
