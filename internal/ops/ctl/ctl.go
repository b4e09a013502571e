// Package ctl implements the commands that inspect and manage a running node through its HTTP API.
//
// The struct tags define the command line for kong. Each command prints a table, or with --json the
// objects of the API. Results go to standard output, and remarks about them to standard error. All
// output passes through Env, which escapes it, because clients choose most of the names.
//
// The program refuses an empty flag or argument unless it has the tag mayBeEmpty, so a command can
// take an empty field for an absent one.
package ctl

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/url"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/duration"
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
)

// Command is a command that uses a node.
type Command interface {
	Execute(ctx context.Context, e *Env) error
}

// Run executes a command, and then says which nodes its results do not cover.
func Run(ctx context.Context, c Command, e *Env) error {
	defer e.noteCoverage()
	return c.Execute(ctx, e)
}

// Env is the environment in which a command runs.
type Env struct {
	API  *apiclient.Client
	JSON bool

	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Interactive    bool // Stdin is a terminal, so the command can ask a question
	Terminal       bool // Stdout is a terminal

	// ReadPassword prompts for a password without echo, or reads it from Stdin. It must refuse an
	// empty password, because the node would generate one instead.
	ReadPassword func() (string, error)

	noted []string // see noteCoverage
}

// ExitStatus is the error of a command that has printed its result, and reports it in the exit
// status too.
type ExitStatus int

// Error implements error.
func (s ExitStatus) Error() string { return fmt.Sprintf("exit status %d", int(s)) }

// UsageError means that the command line is invalid or incomplete.
type UsageError string

// Error implements error.
func (u UsageError) Error() string { return string(u) }

// Duration is a flag that takes a positive duration with a unit, such as 90s or 3d.
type Duration time.Duration

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Duration) UnmarshalText(text []byte) error {
	parsed, ok := duration.Parse(string(text))
	if !ok || parsed == 0 {
		return fmt.Errorf("want a duration such as 30s, 10m, 2h or 7d, not %q", text)
	}
	*d = Duration(parsed)
	return nil
}

// in returns the duration in the given unit. It rounds up, because 0 means forever to the API.
func (d Duration) in(unit time.Duration) int64 {
	return int64((time.Duration(d) + unit - 1) / unit)
}

// seconds returns the duration for a field of the API, or an error if it does not fit. flag is the
// name of the flag.
func (d Duration) seconds(flag string) (uint32, error) {
	if time.Duration(d) > math.MaxUint32*time.Second {
		return 0, fmt.Errorf("%s: the duration is too long", flag)
	}
	return uint32(d.in(time.Second)), nil
}

// checkCount returns an error unless the value of -n is between least and the largest page that a
// node returns. The node would refuse it too, but in the terms of the API's schema.
func checkCount[N int | uint](n, least N) error {
	if n < least || n > admin.MaxPageSize {
		return fmt.Errorf("-n must be between %d and %s", least, termtext.Thousands(admin.MaxPageSize))
	}
	return nil
}

// confirmation is embedded in destructive commands.
type confirmation struct {
	Yes bool `short:"y" help:"Do not ask for confirmation. Required if standard input is not a terminal."`
}

var errDeclined = errors.New("nothing was changed")

// confirm returns nil if the user agrees to an action, which is a phrase such as "delete 3 files".
func (c confirmation) confirm(ctx context.Context, e *Env, action string) error {
	if c.Yes {
		return nil
	}
	action = termtext.Escape(action)
	if !e.Interactive {
		return UsageError("this would " + action + "\nadd --yes to confirm")
	}
	_, _ = fmt.Fprintf(e.Stderr, "This will %s. Continue? [y/N] ", action)
	answer := make(chan string, 1)
	go func() { // a read from a terminal cannot be canceled, but the process exits after Ctrl-C
		line, _ := bufio.NewReader(e.Stdin).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case line := <-answer:
		if line == "y" || line == "yes" {
			return nil
		}
	case <-ctx.Done():
	}
	return errDeclined
}

// params returns the query that consists of the given names and values, which alternate.
func params(pairs ...string) url.Values {
	query := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		query.Set(pairs[i], pairs[i+1])
	}
	return query
}

// pollInterval is the time between two requests of a command with --follow.
const pollInterval = time.Second
