package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/alecthomas/kong"
	"golang.org/x/term"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/ctl"
)

// nodeFlags holds the flags that select a node.
type nodeFlags struct {
	source  `group:"node"`
	Console string `group:"node" placeholder:"URL" help:"Use the node at this console URL, such as https://alice@mqtt-1:9091. Set the password in the URL or in ROCKETMQTT_CONSOLE_PASSWORD. Default: the local node that uses this configuration or, without flags, the one in this directory or the installed service."`
	CAFile  string `group:"node" name:"cafile" placeholder:"FILE" help:"CA certificates for an https:// console URL. Default: the system's CAs."`
}

// isRemote reports whether the flags select a node by its console.
func (n *nodeFlags) isRemote() bool { return n.Console != "" || n.CAFile != "" }

// localNode is where a command finds the local node.
type localNode struct {
	cfg    *config.Config // only the store's settings, if the files have changed
	socket string
}

// findLocalNode finds a running node even if its files have become invalid since it started.
func (n *nodeFlags) findLocalNode(stderr io.Writer) (localNode, error) {
	cfg, _, invalid := n.load()
	if invalid != nil {
		found, ok := n.findAnnounced()
		dir, hasDir := n.dataDir()
		if hasDir && isAnswering(dir) && (!ok || n.namesDataDir()) {
			found, ok = nodeIn(dir), true
		}
		switch {
		case n.isSetAtFault(), !ok && hasDir:
			return found, usageError("%w", invalid)
		case !ok:
			return found, usageError("%w\nif the broker is running, reach it by passing its --data-dir", invalid)
		}
		printError(stderr, fmt.Errorf("warning: the broker is running, but would fail to reload or restart: %w", invalid))
		return found, nil
	}

	// Without persistence, the socket is named after the listeners, so a valid edit hides it too.
	socket := node.SocketPath(cfg)
	if !cfg.Store.Persistence && len(n.Set) == 0 && !isListening(socket) {
		if found, ok := n.findAnnounced(); ok {
			return found, nil
		}
	}
	if err := node.CheckSocket(cfg); err != nil {
		return localNode{}, fmt.Errorf("connect to %s: %w\nrun this command as the broker's user, or use --console", socket, err)
	}
	return localNode{cfg, socket}, nil
}

// findAnnounced returns the node that says that it was started with --conf.
func (n *nodeFlags) findAnnounced() (found localNode, ok bool) {
	if n.Conf == "" {
		return found, false
	}
	if dir, ok := n.dataDir(); ok {
		if a, ok := findBrokerIn(dir); ok && a.dataDir != "" && isSameConf(a.conf, n.Conf) {
			return nodeIn(dir), true
		}
	}
	brokers := findBrokersWith(n.Conf)
	if len(brokers) != 1 || !isListening(brokers[0].socket) {
		return found, false
	}
	return localNode{new(config.Config), brokers[0].socket}, true
}

func nodeIn(dir string) localNode { return localNode{configWithDataDir(dir), socketIn(dir)} }

// isSetAtFault reports whether an invalid configuration is the mistake of the caller's own --set.
func (n *nodeFlags) isSetAtFault() bool {
	if len(n.Set) == 0 {
		return false
	}
	without := n.source
	without.Set = nil
	_, _, err := without.load()
	return err == nil
}

// connect returns a client for the node at --console, or for the local node's Unix socket. cfg is
// nil in the first case.
func (n *nodeFlags) connect(p purpose, stderr io.Writer) (a *apiclient.Client, cfg *config.Config, err error) {
	if n.isRemote() {
		a, err := apiclient.Remote(n.Console, n.CAFile, os.Getenv(apiclient.PasswordVariable))
		if err != nil {
			return nil, nil, usageError("%w", err)
		}
		return a, nil, nil
	}

	if err := n.selectBroker(p, stderr); err != nil {
		return nil, nil, err
	}
	local, err := n.findLocalNode(stderr)
	if err != nil {
		return nil, nil, err
	}
	a, cfg = apiclient.Local(local.socket), local.cfg
	a.WriteRefusal = n.refusal
	if n.service != nil && cfg.Store.Persistence {
		a.NoSocketHint = "if the service is stopped, run sudo systemctl start " + serviceName + "; journalctl -u " + serviceName +
			" shows its log; if it is running, run this command with sudo"
	}
	return a, cfg, nil
}

// onNode adds the common flags to a command of package ctl, or to a group of such commands.
type onNode[T any] struct {
	ctlFlags
	Command T `embed:""`
}

// Help returns the text that is printed after the usage line.
func (o *onNode[T]) Help() string {
	if c, ok := any(&o.Command).(kong.HelpProvider); ok {
		return c.Help()
	}
	return ""
}

// bind returns the command that runs the selected subcommand, or o's own command if it has none.
func (o *onNode[T]) bind(selected any) command {
	c, ok := selected.(ctl.Command)
	if !ok {
		c = any(&o.Command).(ctl.Command) // kong selects only nodes without subcommands
	}
	return &ctlCommand{o.ctlFlags, c}
}

type ctlFlags struct {
	JSON bool `name:"json" help:"Print JSON."`
	nodeFlags
	Timeout ctl.Duration `group:"node" placeholder:"TIME" default:"30s" help:"How long to wait for each response. Default: 30s, and an hour for deletions."`
}

// ctlCommand runs a command of package ctl in this process's environment.
type ctlCommand struct {
	ctlFlags
	command ctl.Command
}

func (c *ctlCommand) run(stdout, stderr io.Writer) (code int) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	// a second signal ends a process that is blocked on its input or output
	context.AfterFunc(ctx, stop)
	a, _, err := c.connect(toAsk, stderr)
	if err != nil {
		return reportError(stderr, err)
	}
	defer a.Close()
	a.Timeout = time.Duration(c.Timeout)
	err = ctl.Run(ctx, c.command, &ctl.Env{
		API: a, JSON: c.JSON, Stdin: os.Stdin, Stdout: stdout, Stderr: stderr, Interactive: onTerminal(os.Stdin),
		Terminal: onTerminal(stdout), ReadPassword: func() (string, error) { return readPassword(os.Stdin, stderr) },
	})
	var status ctl.ExitStatus
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, &status):
		return int(status)
	case errors.As(err, new(ctl.UsageError)):
		return reportError(stderr, usageError("%w", err))
	case ctx.Err() != nil:
		err = errInterrupted
	}
	printError(stderr, err)
	return exitFailed
}

func onTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd())) //nolint:gosec // a file descriptor fits in an int
}
