// Package relay is a TCP proxy between one node and RocketMQ that injects network faults, while
// the connections of other nodes stay healthy.
//
// A broker advertises one address to all clients. The relay therefore also proxies the name server,
// and replaces the broker's address with its own in every route.
package relay

import (
	"bytes"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Relay forwards everything until a fault is injected. Its methods are safe for concurrent use.
type Relay struct {
	// Namesrv is the address that the node must use for the name server.
	Namesrv string

	channelTopic string
	listeners    []net.Listener
	running      sync.WaitGroup

	mu      sync.Mutex
	links   map[*link]struct{}
	cut     bool
	stalled chan struct{} // closed when the stall ends; nil if there is none
	muted   bool          // the stall affects only responses
	delay   time.Duration
	sends   sendFault

	traffic, channelTraffic Traffic
}

// link is a connection from the node, paired with the relay's corresponding connection to RocketMQ.
type link struct {
	node, server net.Conn

	// Guarded by Relay.mu.
	requests map[uint32]request // unanswered, by ID
	pending  map[uint32]bool    // IDs of unanswered send requests; true if the request was held
	held     []byte
	// requests were held, so the connection to RocketMQ stays open after the node's connection
	// closes
	detach bool
}

// New starts a relay for a cluster with one broker. It is closed when the test ends.
func New(t testing.TB, c *rocketmqtest.Cluster) *Relay {
	t.Helper()
	r := &Relay{channelTopic: c.SystemTopicPrefix() + "NODES", links: map[*link]struct{}{}}
	t.Cleanup(r.close)
	broker, own := c.Broker(0).Addr, porttest.Addr(t)
	if len(own) != len(broker) { // the length of a frame must not change
		t.Fatalf("%s cannot replace %s in a route, because their lengths differ", own, broker)
	}
	r.listen(t, own, broker, r.filterResponse)
	r.Namesrv = porttest.Addr(t)
	r.listen(t, r.Namesrv, c.Namesrv(), func(_ *link, f frame) frame {
		return bytes.ReplaceAll(f, []byte(broker), []byte(own))
	})
	return r
}

// filter returns the frame to forward in place of the given one, or nil to drop it.
type filter func(*link, frame) frame

func (r *Relay) listen(t testing.TB, addr, to string, responses filter) {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	testutil.Must(t, err)
	r.listeners = append(r.listeners, l)
	r.running.Go(func() {
		for {
			node, err := l.Accept()
			if err != nil {
				return // the listener was closed
			}
			r.running.Go(func() { r.serve(node, to, responses) })
		}
	})
}

func (r *Relay) serve(node net.Conn, to string, responses filter) {
	server, err := net.DialTimeout("tcp", to, testutil.Timeout)
	if err != nil {
		_ = node.Close()
		return
	}
	l := &link{node: node, server: server, requests: map[uint32]request{}, pending: map[uint32]bool{}}
	defer r.remove(l)
	if !r.add(l) {
		return
	}
	r.running.Go(func() {
		r.forward(l, node, server, r.filterRequest)
		if !r.isDetached(l) {
			_ = server.Close()
		}
	})
	r.forward(l, server, node, responses)
}

// add registers a link and reports whether it may be used. It returns false after Cut.
func (r *Relay) add(l *link) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.links[l] = struct{}{}
	return !r.cut
}

func (r *Relay) remove(l *link) {
	l.close()
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.links, l)
}

func (l *link) close() {
	_ = l.node.Close()
	_ = l.server.Close()
}

// forward copies frames until src ends. It ignores write errors, because the goroutine that reads
// dst sees the same failure.
func (r *Relay) forward(l *link, src, dst net.Conn, keep filter) {
	in := newFrameReader(src)
	for {
		frames, err := in.readBatch()
		if err != nil {
			return
		}
		var out []byte
		for _, f := range frames {
			r.count(l, f, src == l.server)
			out = append(out, keep(l, f)...)
		}
		r.waitForNetwork(src == l.server)
		_, _ = dst.Write(out)
	}
}

func (r *Relay) waitForNetwork(response bool) {
	r.mu.Lock()
	stalled, delay := r.stalled, r.delay
	if r.muted && !response {
		stalled = nil
	}
	r.mu.Unlock()
	time.Sleep(delay)
	if stalled != nil {
		<-stalled
	}
}

// Cut closes all connections, and closes new ones immediately until Heal is called.
func (r *Relay) Cut() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cut = true
	for l := range r.links {
		l.close()
	}
}

// Stall stops the traffic in both directions. The connections stay open.
func (r *Relay) Stall() { r.stall(false) }

// Mute stalls the responses but lets requests through. If Cut is called before Heal, the stalled
// responses are lost.
func (r *Relay) Mute() { r.stall(true) }

func (r *Relay) stall(responsesOnly bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.muted = responsesOnly
	if r.stalled == nil {
		r.stalled = make(chan struct{})
	}
}

// Delay adds latency in both directions.
func (r *Relay) Delay(d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.delay = d
}

// Heal ends all faults and forwards the stalled traffic. Requests captured by HoldSends remain
// held.
func (r *Relay) Heal() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cut, r.delay, r.sends.mode = false, 0, passSends
	if r.stalled != nil {
		close(r.stalled)
		r.stalled = nil
	}
}

func (r *Relay) close() {
	for _, l := range r.listeners {
		_ = l.Close()
	}
	r.Heal()
	r.Cut()
	r.running.Wait()
}
