// Some CAs have issued certificates with negative serial numbers, which OpenSSL accepts.
//go:debug x509negativeserial=1

package main

import (
	"cmp"
	"context"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/term"

	"github.com/rocketmqtt/rocketmqtt/internal/base/version"
	"github.com/rocketmqtt/rocketmqtt/internal/node/endpoint"
	"github.com/rocketmqtt/rocketmqtt/internal/tools"
)

// toolCommand stands for pub, sub or passwd in the list of commands. These tools parse their own
// arguments, because kong rejects values that begin with a dash and replaces bytes that are not
// UTF-8. tools.Flags lists their options.
type toolCommand struct{}

// runLinkedTool runs the mosquitto tool that the program is named after, if there is one.
func runLinkedTool(args []string) (code int, ok bool) {
	name, linked := strings.CutPrefix(strings.TrimSuffix(filepath.Base(args[0]), ".exe"), "mosquitto_")
	if !linked {
		return 0, false
	}
	env := toolEnv(os.Stdout, os.Stderr)
	env.Mosquitto = true
	return runTool(append([]string{name}, args[1:]...), env)
}

// runTool runs pub, sub or passwd if the first argument is one of these names.
func runTool(args []string, env tools.Env) (code int, ok bool) {
	if len(args) == 0 || !slices.Contains([]string{"pub", "sub", "passwd"}, args[0]) {
		return 0, false
	}
	switch {
	case args[0] == "passwd":
		return runPasswd(args[1:], env), true
	case args[0] == "pub" && env.Mosquitto: // a signal kills mosquitto_pub
		return tools.Pub(context.Background(), args[1:], env), true
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if args[0] == "pub" {
		return tools.Pub(ctx, args[1:], env), true
	}
	return tools.Sub(ctx, args[1:], env), true
}

func toolEnv(stdout, stderr io.Writer) tools.Env {
	file, _ := stdout.(*os.File)
	return tools.Env{
		Version: version.String(), Stdin: os.Stdin, Stdout: stdout, Stderr: stderr,
		Terminal: file != nil && term.IsTerminal(int(file.Fd())),
		FindNode: findNode, AskSecret: askSecret,
	}
}

// findNode takes the broker's address and credentials from the configuration.
func findNode(from tools.Source, secure bool) (tools.Node, error) {
	conf, isSet := os.LookupEnv("ROCKETMQTT_CONF")
	if isSet && cmp.Or(from.Conf, conf) == "" {
		return tools.Node{}, emptyError("ROCKETMQTT_CONF", false)
	}
	s := source{Conf: cmp.Or(from.Conf, conf), DataDir: from.DataDir, Set: from.Set}
	cfg, _, err := s.load()
	if err != nil {
		return tools.Node{}, err
	}
	e, err := endpoint.Find(cfg, secure)
	sign := func(id string) (string, string) {
		c := endpoint.ConfiguredCredentials(cfg, id)
		return c.User, c.Password
	}
	return tools.Node{
		Addr: e.Addr, Socket: e.Socket, WebSocket: e.WebSocket, QUIC: e.QUIC, TLS: e.TLS, Balancers: e.Balancers, Credentials: sign,
	}, err
}

// askSecret prompts on the terminal, even if standard input carries messages.
func askSecret(prompt string) ([]byte, error) {
	terminal := os.Stdin
	if !term.IsTerminal(int(terminal.Fd())) {
		tty, err := os.Open("/dev/tty")
		if err != nil {
			return nil, err
		}
		defer func() { _ = tty.Close() }()
		terminal = tty
	}
	_, _ = os.Stderr.WriteString(prompt) // the secret can be read even if the prompt fails
	defer func() { _, _ = os.Stderr.WriteString("\n") }()
	return readHidden(int(terminal.Fd()))
}
