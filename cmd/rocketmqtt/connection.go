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

// connection holds the flags with which bench finds its broker.
type connection struct {
	source
	tools.ConnectionFlags

	Property properties `short:"D" placeholder:"PACKET NAME VALUE" help:"Set an MQTT 5 property, such as -D connect user-property name value. May be repeated."`
}

// properties holds the arguments of each -D flag.
type properties [][]string

// Decode implements kong.MapperValue. -D takes three arguments, or four for a user property.
func (all *properties) Decode(ctx *kong.DecodeContext) error {
	var words []string
	for len(words) < 3 || (len(words) == 3 && words[1] == "user-property") {
		word := ctx.Scan.Pop()
		if word.IsEOL() {
			return errors.New("expected PACKET NAME VALUE")
		}
		words = append(words, fmt.Sprint(word.Value))
	}
	*all = append(*all, words)
	return nil
}

func (c *connection) newConnector() (*tools.Connector, error) {
	from := tools.Source{Conf: c.Conf, DataDir: c.DataDir, Set: c.Set}
	connector, err := tools.NewConnector(&c.ConnectionFlags, from, c.Property, toolEnv(os.Stdout, os.Stderr))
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
