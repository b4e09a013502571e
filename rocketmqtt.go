// Package rocketmqtt runs the MQTT broker inside of a Go program, such as a test.
package rocketmqtt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
)

// Options describe a broker. The zero value is one for tests: on a free port of this machine, with its data in a temporary folder, without login.
type Options struct {
	// Dir keeps messages and sessions from one start to the next. Empty: they are in a temporary folder, which is removed when the broker ends.
	Dir string
	// Set has keys of the configuration, as docs/configuration.md lists them: {"mqttPort": "1883"}. Neither conf files nor the environment are read.
	Set map[string]string
	// Log gets what the broker logs; nil: nobody does.
	Log *slog.Logger
}

// Broker is a running broker. Its methods may be called on any goroutine.
type Broker struct {
	proxy *node.Node
	stop  context.CancelFunc
	done  chan struct{}
	err   error // set before done is closed
}

// temporary stands for the data directory that nobody has named.
const temporary = "a temporary folder"

// defaults are those of a broker that shares its machine with others. They stand in for the environment, so Options.Set is stronger.
func defaults() []string {
	return []string{"ROCKETMQTT_MQTT_PORT=0", "ROCKETMQTT_MQTT_WS_PORT=off", "ROCKETMQTT_EXPORTER_PORT=off", "ROCKETMQTT_CONSOLE_PORT=off", "ROCKETMQTT_DATA_DIR=" + temporary}
}

// Start returns when clients can connect. The broker runs until Close, or until ctx ends.
func Start(ctx context.Context, o Options) (*Broker, error) {
	var set []string
	for key, value := range o.Set {
		set = append(set, key+"="+value)
	}
	cfg, report, err := node.LoadConfig(config.Options{DataDir: o.Dir, Set: set, Environ: defaults()})
	if err != nil {
		return nil, fmt.Errorf("rocketmqtt: %w", err)
	}
	log := cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	for _, w := range report.Warnings {
		log.Warn("configuration: " + w)
	}
	remove := func() error { return nil }
	if cfg.Store.DataDir == temporary {
		if cfg.Store.DataDir, err = os.MkdirTemp("", "rocketmqtt-"); err != nil {
			return nil, fmt.Errorf("rocketmqtt: %w", err)
		}
		cfg.Store.SyncFlush = false // nobody reads the folder after a power loss
		remove = func() error { return os.RemoveAll(cfg.Store.DataDir) }
	}
	b := &Broker{done: make(chan struct{})}
	running, stop := context.WithCancel(ctx)
	b.stop = stop
	ready := make(chan *node.Node, 1)
	go func() {
		defer close(b.done)
		defer stop()
		err := node.Run(running, cfg, log, node.Control{Settings: report.Values, Ready: func(p *node.Node) { ready <- p }})
		b.err = errors.Join(err, remove())
	}()
	select {
	case b.proxy = <-ready:
		return b, nil
	case <-b.done:
		return nil, fmt.Errorf("rocketmqtt: start: %w", cmp.Or(b.err, ctx.Err()))
	}
}

// Addr is the host and port that clients connect to, such as 127.0.0.1:40123; empty with mqttPort=off.
func (b *Broker) Addr() string {
	if a := b.proxy.Addr(); a != nil {
		return a.String()
	}
	return ""
}

// Dial connects a client without a socket. The connection speaks MQTT as one over TCP does, and has no buffer: a client has to read while it writes.
func (b *Broker) Dial() (net.Conn, error) { return b.proxy.Dial() }

// Done is closed when the broker has ended, by Close, with its context, or since its store failed.
func (b *Broker) Done() <-chan struct{} { return b.done }

// Err says why the broker ended; nil while it runs, and when it was asked to end.
func (b *Broker) Err() error {
	select {
	case <-b.done:
		return b.err
	default:
		return nil
	}
}

// Close stops the broker as SIGTERM does, and returns Err when nothing is left of it. It may be called again.
func (b *Broker) Close() error {
	b.stop()
	<-b.done
	return b.err
}
