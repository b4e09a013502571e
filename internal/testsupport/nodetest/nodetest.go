// Package nodetest runs whole nodes in the process of a test, as "rocketmqtt serve" assembles them.
//
// On the fake clock, a node uses the test's in-memory network, memnet.Localhost, and every step and
// query of this package waits until the node is idle (see testutil.Settle). On the real clock, it
// uses real sockets and event loops.
package nodetest

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Config loads a configuration from key=value settings. By default, a node listens only for MQTT,
// on a free port of 127.0.0.1. An empty dataDir selects a temporary directory.
func Config(t testing.TB, dataDir string, settings ...string) *config.Config {
	t.Helper()
	if dataDir == "" {
		dataDir = t.TempDir()
	}
	defaults := []string{"bindAddress=127.0.0.1", "mqttPort=0", "mqttWsPort=off", "consolePort=off", "exporterPort=off"}
	cfg, _, err := node.LoadConfig(config.Options{DataDir: dataDir, Set: testutil.LastSettings(append(defaults, settings...))})
	testutil.Must(t, err)
	return cfg
}

// Options configure a Node. The zero value is valid.
type Options struct {
	// Control can replace the disk and the system clock. The harness sets its fields Ready and
	// Reload, and on the fake clock also the network, except for a Host.Dial that is set.
	Control node.Control
}

// Node is a running node. Its methods fail the test, so they must be called on the test's
// goroutine.
type Node struct {
	t       testing.TB
	cancel  context.CancelFunc
	reloads chan *config.Config
	current atomic.Pointer[node.Node]
	ready   chan struct{} // closed when the node first accepts clients
	exited  chan struct{} // closed after err is set
	err     error
	stopped bool
	clients []io.Closer
	log     testutil.LogBuffer
}

// Start runs a node until the test ends, and returns once it accepts clients.
func Start(t testing.TB, cfg *config.Config, o Options) *Node {
	t.Helper()
	n := Launch(t, cfg, o)
	select {
	case <-n.ready:
	case <-n.exited:
		n.stopped = true
		t.Fatalf("the node did not start: %v", n.err)
	}
	testutil.Settle(t)
	return n
}

// Launch is like Start, but does not wait for the node.
func Launch(t testing.TB, cfg *config.Config, o Options) *Node {
	ctx, cancel := context.WithCancel(context.Background())
	n := &Node{t: t, cancel: cancel, reloads: make(chan *config.Config, 1), ready: make(chan struct{}), exited: make(chan struct{})}

	control := o.Control
	control.Reload = n.reloads
	control.Ready = func(ready *node.Node) {
		if n.current.Swap(ready) == nil {
			close(n.ready)
		}
	}
	if testutil.OnFakeClock() {
		host := memnet.Localhost(t)
		control.Host.Listen = host.Listen
		if control.Host.Dial == nil {
			control.Host.Dial = host.Dial
		}
	}
	log := n.log.Logger()

	go func() {
		defer close(n.exited)
		n.err = node.Run(ctx, cfg, log, control)
	}()
	t.Cleanup(n.cleanUp)
	return n
}

func (n *Node) cleanUp() {
	n.Stop()
	if n.t.Failed() {
		n.t.Logf("the log of a node:\n%s", n.Log())
	}
	if testutil.OnFakeClock() {
		time.Sleep(time.Minute) // a goroutine that still waits for a timer would fail the test
	}
}

// BeginStop asks the node to shut down, and leaves its clients connected.
func (n *Node) BeginStop() {
	n.cancel()
	testutil.Settle(n.t)
}

// Stop shuts the node down, and fails the test if that fails. It may be called more than once.
func (n *Node) Stop() {
	n.t.Helper()
	if n.stopped {
		return
	}
	n.stopped = true

	for _, c := range n.clients { // the node would wait for them to close
		_ = c.Close()
	}
	n.cancel()
	<-n.exited
	if n.err != nil {
		n.t.Errorf("the node stopped with an error: %v", n.err)
	}
	testutil.Settle(n.t)
}

// Reload gives the node a new configuration, as SIGHUP does.
func (n *Node) Reload(cfg *config.Config) {
	n.reloads <- cfg
	testutil.Settle(n.t)
}

// Node returns the node itself, or nil until it is ready.
func (n *Node) Node() *node.Node {
	testutil.Settle(n.t)
	return n.current.Load()
}

// Log returns what the node has logged.
func (n *Node) Log() string {
	testutil.Settle(n.t)
	return n.log.String()
}

// Dial connects to the MQTT port, and sends nothing.
func (n *Node) Dial(v mqtt.Version) *mqtttest.Client {
	n.t.Helper()
	c := mqtttest.Dial(n.t, n.Node().Addr().String(), v)
	n.clients = append(n.clients, c.Conn)
	return c
}

// Connect returns a client whose CONNECT was accepted.
func (n *Node) Connect(id string, options ...mqtttest.Option) *mqtttest.Client {
	n.t.Helper()
	hello := mqtttest.Hello(id, options...)
	c := n.Dial(hello.Version)
	c.Handshake(hello)
	return c
}
