// Package rocketmqtt runs the MQTT broker inside a Go program or a test. The program can decide who
// may connect and use which topics, can refuse messages for their content, and can publish and
// subscribe without an MQTT client.
package rocketmqtt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/logerr"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
)

// Options configures a broker. The zero value is suitable for tests. It listens on a free loopback
// port, keeps its data in a temporary directory and requires no authentication.
type Options struct {
	// Dir is the data directory, which keeps messages and sessions across restarts. If it is empty,
	// the broker uses a temporary directory and removes it at shutdown.
	Dir string
	// Set holds configuration keys as listed in docs/reference/configuration.md, such as
	// {"mqttPort": "1883"}. An empty value selects the default. Conf files and environment
	// variables are not read.
	Set map[string]string
	// Log receives the broker's log. If it is nil, the log is discarded.
	Log *slog.Logger

	// Authenticate, if not nil, decides whether a client may connect under its user name, which may
	// be empty. It comes after the authentication methods in Set, and does not apply to a listener
	// that has methods of its own.
	//
	// An error or a panic refuses the client. Each call has its own goroutine, and may block until
	// ctx ends after five seconds. After [ErrUnavailable], the client is told to try again later.
	Authenticate func(ctx context.Context, c Client, password []byte) error

	// Authorize, if not nil, is called in the same way for each PUBLISH, will and topic filter that
	// the other permissions allow. It is asked again about a client's filters and will once per
	// minute, and when a session is resumed. The messages of a denied filter are dropped.
	//
	// It sees filters, and not the topics that they match. A rule that denies only the prefix
	// "secret/" allows "#", which receives those messages too.
	//
	// If it cannot decide, it should return an error that wraps [ErrUnavailable] or
	// [context.DeadlineExceeded]. That refuses the request too, but existing subscriptions and
	// their messages stay.
	Authorize func(ctx context.Context, c Client, action Action, topic string) error

	// Validate, if not nil, can refuse a client's message for its content. It is called in the same
	// way, after the permissions and before the store, for one message of a client at a time. It
	// sees a will at CONNECT, and a delayed message when it is sent.
	//
	// After an error or a panic, an MQTT 5 client gets the reason code 0x99, and the key
	// deniedPublish decides about an MQTT 3 client. The key deniedWill decides about a will. The
	// error appears in the log and in diagnostics, so it should not quote the payload. After
	// [ErrUnavailable] or a timeout, the message is neither stored nor acknowledged as accepted.
	//
	// Messages from [Broker.Publish], the HTTP API, this broker's bridges, imports and RocketMQ
	// applications do not pass it, and neither do messages from clients on other nodes.
	Validate func(ctx context.Context, c Client, m Incoming) error
}

// Broker is a running broker. It is safe for concurrent use.
type Broker struct {
	node *node.Node
	stop context.CancelFunc
	done chan struct{}
	err  error // set before done is closed
}

// tempDirPlaceholder is the value of dataDir if the caller has not set one. Start replaces it with
// a new temporary directory.
const tempDirPlaceholder = "a temporary directory"

// defaults returns settings that avoid conflicts with other programs on the machine.
func (o *Options) defaults() (all []config.Setting) {
	add := func(key, value string) {
		all = append(all, config.Setting{Key: key, Value: value, From: "the Go package's default"})
	}
	add("mqttPort", "0")
	add("mqttWsPort", "off")
	add("exporterPort", "off")
	add("consolePort", "off")
	add("dataDir", tempDirPlaceholder)
	if o.Authenticate != nil { // other methods open the ports to the network
		add("bindAddress", "localhost")
	}
	return all
}

// Start starts a broker and returns once clients can connect. The broker runs until Close is called
// or ctx is done.
func Start(ctx context.Context, o Options) (*Broker, error) {
	var set []string
	for key, value := range o.Set {
		if strings.TrimSpace(value) != "" { // otherwise it would replace this package's default
			set = append(set, key+"="+value)
		}
	}
	cfg, report, err := node.LoadConfig(config.Options{
		DataDir: o.Dir, Set: set, Base: o.defaults(),
		Functions: config.Functions{Authenticate: o.Authenticate != nil, Authorize: o.Authorize != nil, Validate: o.Validate != nil},
	})
	if err != nil {
		return nil, fmt.Errorf("rocketmqtt: %w", err)
	}
	log := logerr.Wrap(cmp.Or(o.Log, slog.New(slog.DiscardHandler)))
	for _, w := range report.Warnings {
		log.Warn("configuration: " + w)
	}
	remove := func() error { return nil }
	if cfg.Store.DataDir == tempDirPlaceholder {
		cfg.Store.DataDir, err = os.MkdirTemp("", "rocketmqtt-")
		if err != nil {
			return nil, fmt.Errorf("rocketmqtt: %w", err)
		}
		cfg.Store.SyncFlush = false // the data does not need to survive a power loss
		remove = func() error { return os.RemoveAll(cfg.Store.DataDir) }
	}
	b := &Broker{done: make(chan struct{})}
	running, stop := context.WithCancel(ctx)
	b.stop = stop
	ready := make(chan *node.Node, 1)
	go func() {
		defer close(b.done)
		defer stop()
		err := node.Run(running, cfg, log, node.Control{
			Ready: func(n *node.Node) { ready <- n }, Login: o.authenticator(), Authorizer: o.authorizer(log), Validator: o.validator(),
		})
		b.err = errors.Join(err, remove())
	}()
	select {
	case b.node = <-ready:
		return b, nil
	case <-b.done:
		return nil, fmt.Errorf("rocketmqtt: start: %w", cmp.Or(b.err, ctx.Err()))
	}
}

// Addr returns the host and port that clients connect to, such as 127.0.0.1:40123. It returns "" if
// mqttPort is off.
func (b *Broker) Addr() string {
	if a := b.node.Addr(); a != nil {
		return a.String()
	}
	return ""
}

// Dial returns an in-memory connection to the broker, which carries MQTT just like a TCP
// connection. It is unbuffered, so the client must keep reading while it writes. It counts against
// maxConn and memoryLimit, but not against the open file limit.
func (b *Broker) Dial() (net.Conn, error) { return b.node.Dial() }

// Done returns a channel that is closed once the broker has stopped. The broker stops when Close is
// called, when its context is done or when its store fails.
func (b *Broker) Done() <-chan struct{} { return b.done }

// Err returns the error that stopped the broker. It returns nil while the broker is running and
// after a clean shutdown.
func (b *Broker) Err() error {
	select {
	case <-b.done:
		return b.err
	default:
		return nil
	}
}

// Close shuts the broker down gracefully, as SIGTERM does. It waits until all resources are
// released, and returns the same error as Err. It may be called more than once.
func (b *Broker) Close() error {
	b.stop()
	<-b.done
	return b.err
}
