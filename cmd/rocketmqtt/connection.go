package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/alecthomas/kong"

	"github.com/rocketmqtt/rocketmqtt/internal/tools"
)

// connection holds the flags with which bench finds its broker. They are a subset of pub's options,
// and package tools interprets them.
type connection struct {
	source
	URL      string `short:"L" placeholder:"URL" help:"Broker and credentials as a URL: mqtt://user:password@host:1883, mqtts://, ws://host:8888/mqtt or wss://."`
	Host     string `short:"h" help:"Broker host. Without -h, -p, -L or --unix, the address is taken from the local configuration."`
	Port     string `short:"p" help:"Broker port. Default: 1883, or 8883 with TLS."`
	Unix     string `placeholder:"FILE" help:"Connect to this Unix socket."`
	ID       string `short:"i" help:"Prefix of the client IDs. Default: random IDs."`
	User     string `short:"u" aliases:"username" help:"User name."`
	Password string `short:"P" aliases:"pw" help:"Password. Prefer the environment variable MQTT_PASSWORD, because other users of this machine can see the command line."`
	Version  string `short:"V" aliases:"protocol-version" default:"5" help:"MQTT version: 5, 3.1.1 or 3.1. mosquitto's names, such as mqttv311, also work."`
	Keep     string `short:"k" name:"keepalive" default:"60" help:"Keep-alive interval in seconds."`
	TLS      bool   `name:"tls" aliases:"tls-use-os-certs" help:"Use TLS and trust the system's CAs."`
	CAFile   string `name:"cafile" placeholder:"FILE" help:"Use TLS and trust the CAs in this PEM file."`
	CAPath   string `name:"capath" placeholder:"DIR" help:"Use TLS and trust the CAs in this directory."`
	Cert     string `placeholder:"FILE" help:"Client certificate (PEM)."`
	Key      string `placeholder:"FILE" help:"Private key of the client certificate (PEM)."`
	Insecure bool   `help:"Use TLS without checking the host name in the broker's certificate. Without --cafile, the certificate is not verified at all."`

	Property properties `short:"D" placeholder:"PACKET NAME VALUE" help:"Set an MQTT 5 property, such as -D connect user-property name value. May be repeated."`
}

// properties holds the words of all -D flags, including each -D.
type properties []string

// Decode implements kong.MapperValue. -D takes three arguments, or four for a user property.
func (all *properties) Decode(ctx *kong.DecodeContext) error {
	words := []string{"-D"}
	for len(words) < 4 || len(words) == 4 && words[2] == "user-property" {
		word := ctx.Scan.Pop()
		if word.IsEOL() {
			return errors.New("expected PACKET NAME VALUE")
		}
		words = append(words, fmt.Sprint(word.Value))
	}
	*all = append(*all, words...)
	return nil
}

func (c *connection) newConnector() (*tools.Connector, error) {
	args := append([]string{}, c.Property...)
	for _, flag := range [][2]string{
		{"--conf", c.Conf},
		{"--data-dir", c.DataDir},
		{"-L", c.URL},
		{"-h", c.Host},
		{"-p", c.Port},
		{"--unix", c.Unix},
		{"-u", c.User},
		{"-P", c.Password},
		{"-V", c.Version},
		{"-k", c.Keep},
		{"--cafile", c.CAFile},
		{"--capath", c.CAPath},
		{"--cert", c.Cert},
		{"--key", c.Key},
	} {
		if flag[1] != "" {
			args = append(args, flag[:]...)
		}
	}
	for _, setting := range c.Set {
		args = append(args, "--set", setting)
	}
	args = append(args, fmt.Sprint("--tls=", c.TLS), fmt.Sprint("--insecure=", c.Insecure))
	connector, err := tools.NewConnector(args, toolEnv(os.Stdout, os.Stderr))
	if err != nil {
		return nil, usageError("%w", err)
	}
	return connector, nil
}

// durationFlag is a flag value that is either a number of seconds, as in mosquitto's tools, or a
// duration with a unit.
type durationFlag time.Duration

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *durationFlag) UnmarshalText(text []byte) error {
	d, ok := tools.ParseTime(string(text))
	if !ok {
		return fmt.Errorf("%q: want seconds, or a duration such as 1m30s", text)
	}
	*s = durationFlag(d)
	return nil
}

// sleep waits for d. It returns false if ctx is canceled first.
func sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// errUsage is wrapped by errors that the user can fix by changing the command line. Its text is
// empty so that it adds nothing to the message.
var errUsage = errors.New("")

func usageError(format string, args ...any) error {
	return fmt.Errorf("%w"+format, append([]any{errUsage}, args...)...)
}

// reportError prints err, unless it is nil or a cancellation, and returns the matching exit status.
func reportError(stderr io.Writer, err error) (code int) {
	switch {
	case err == nil, errors.Is(err, context.Canceled):
		return exitOK
	case errors.Is(err, errUsage):
		printError(stderr, err)
		return exitUsage
	}
	printError(stderr, tools.AddHint(err))
	return exitFailed
}
