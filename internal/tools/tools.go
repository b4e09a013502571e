// Package tools implements the pub and sub commands, the client of bench, and the command line of
// passwd.
//
// Each tool has two dialects. Under the name of a mosquitto tool, it behaves like that tool in
// mosquitto 2.0. As a subcommand of rocketmqtt, it accepts the same options and some more, but has
// its own defaults and exit statuses. docs/migrate/mosquitto-tools.md lists the differences, and
// the code selects between them with Env.Mosquitto.
package tools

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/netip"
)

// Env is the environment in which a tool runs.
type Env struct {
	Mosquitto bool   // the program was started under the name of a mosquitto tool
	Version   string // the version of the program

	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Terminal       bool // Stdout is a terminal

	// FindNode returns the broker of the local configuration. If secure is set, it returns a TLS
	// listener.
	FindNode func(s Source, secure bool) (Node, error)
	// AskSecret prompts for a secret on the terminal.
	AskSecret func(prompt string) ([]byte, error)
}

// Source specifies where the local configuration comes from.
type Source struct {
	Conf, DataDir string
	Set           []string
}

// Node describes how to connect to the broker of the local configuration.
type Node struct {
	Addr      string // host:port
	Socket    string // path of a Unix socket to use instead of Addr
	WebSocket string // URL path; empty for plain MQTT
	QUIC      bool
	// TLS accepts only the broker's own certificate. It is nil if the listener does not use TLS.
	TLS *tls.Config
	// Balancers are the addresses from which the listener expects a PROXY header.
	Balancers []netip.Prefix
	// Credentials returns the configured credentials for a client ID, or empty strings.
	Credentials func(clientID string) (user, password string)
}

// Pub runs the pub command until it is done or ctx is canceled, and returns its exit status.
func Pub(ctx context.Context, args []string, env Env) int {
	return newOptions(pub, env).run(ctx, args, publish)
}

// Sub runs the sub command until it is done or ctx is canceled, and returns its exit status.
func Sub(ctx context.Context, args []string, env Env) int {
	return newOptions(sub, env).run(ctx, args, subscribe)
}

func (o *options) run(ctx context.Context, args []string, work func(context.Context, *options) error) int {
	err := o.load(args)
	if err == nil {
		return o.report(work(ctx, o))
	}
	status := exitOK
	switch {
	case errors.Is(err, errHelp):
		o.print(help(o.tool, o.Mosquitto))
	case errors.Is(err, errVersion):
		o.print(fmt.Sprintf("%s version %s running on rocketmqtt, compatible with mosquitto 2.0.\n", o.name(), o.Version))
	default:
		status = o.report(err)
		o.printError(fmt.Sprintf("\nUse '%s --help' to see usage.\n", o.name()))
	}
	if o.Mosquitto {
		return exitFailed // even for --help
	}
	return status
}

// name returns the command that the user typed.
func (o *options) name() string { return o.tool.command(o.Mosquitto) }

// print writes a diagnostic to standard output. A write error is ignored, because diagnostics must
// not affect the messages.
func (e *Env) print(text string) { _, _ = io.WriteString(e.Stdout, text) }

// printError writes to standard error. A write error is ignored, because there is nowhere left to
// report it.
func (e *Env) printError(text string) { _, _ = io.WriteString(e.Stderr, text) }

// warn writes to standard error unless --quiet is set.
func (o *options) warn(format string, args ...any) {
	if !o.quiet {
		o.printError(string(o.escape(fmt.Appendf(nil, format, args...))))
	}
}

// debugf prints a line if -d is set.
func (o *options) debugf(format string, args ...any) {
	if o.debug {
		o.print(string(o.escape(fmt.Appendf(nil, format+"\n", args...))))
	}
}
