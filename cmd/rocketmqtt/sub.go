package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"golang.org/x/term"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

type subCommand struct {
	connection
	Topics       []string     `short:"t" name:"topic" sep:"none" help:"Topic filter. May be repeated."`
	Without      []string     `short:"T" name:"filter-out" sep:"none" help:"Do not print messages that match this topic filter. May be repeated."`
	QoS          *byte        `short:"q" name:"qos" help:"QoS level: 0, 1 or 2. Default: 0, or 1 with --from."`
	From         string       `placeholder:"WHEN" help:"Replay stored messages first, starting at a time such as 1h (ago), 2026-01-31T12:00:00Z or beginning. QoS 0 messages are not replayed."`
	Verbose      bool         `short:"v" help:"Print the topic before each message."`
	Format       string       `short:"F" help:"Output format, such as '%I %t %p'. See docs/commands.md."`
	NoNewline    bool         `short:"N" name:"no-eol" help:"Do not print a newline after each message."`
	Count        int          `short:"C" help:"Exit after this many messages."`
	Wait         durationFlag `short:"W" placeholder:"TIME" help:"Exit with status 27 after this time, in seconds or as a duration such as 5m."`
	NotRetained  bool         `short:"R" name:"no-retained" help:"Do not print retained messages that predate the subscription."`
	RetainedOnly bool         `help:"Print the retained messages and exit."`
	Subscribed   bool         `short:"E" name:"exit-after-subscribe" help:"Exit after subscribing. With -c, this creates a session that queues messages."`
	Keep         bool         `short:"c" name:"keep-session" help:"Resume the session of the client ID given with -i, and keep it after disconnecting."`
	Expiry       *uint32      `short:"x" name:"session-expiry" placeholder:"SECONDS" help:"How long the broker keeps the session. Default with -c: forever."`
}

const (
	exitTimeout = 27 // same as mosquitto_sub
	// no more retained messages are expected once none has arrived for this long
	retainedTimeout = time.Second
	maxRetryDelay   = 30 * time.Second // between connection attempts
)

var errTimeout = errors.New("timed out")

// Help returns the text that is printed after the usage line.
func (*subCommand) Help() string {
	return "The flags match those of mosquitto_sub. Example: rocketmqtt sub -t 'hello/#' -v --from 1h"
}

func (s *subCommand) run(stdout, stderr io.Writer) (code int) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if s.Wait > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, time.Duration(s.Wait), errTimeout)
		defer cancel()
	}
	err := s.subscribe(ctx, stdout, stderr)
	if ctx.Err() == nil {
		return reportError(stderr, err)
	}
	if errors.Is(context.Cause(ctx), errTimeout) {
		return exitTimeout
	}
	return exitOK
}

func (s *subCommand) subscribe(ctx context.Context, stdout, stderr io.Writer) error {
	o, topic, err := s.options()
	if err != nil {
		return err
	}
	if topic != "" {
		s.Topics = append(s.Topics, topic)
	}
	wanted, err := s.subscribePacket(o.Connect.Version)
	if err != nil {
		return err
	}
	if s.Keep {
		o.Connect.CleanStart, o.Connect.SessionExpiry = false, math.MaxUint32
	}
	if s.Expiry != nil {
		o.Connect.SessionExpiry = *s.Expiry
	}
	if s.Keep && s.ID == "" {
		return usageError("-c requires -i, because the client ID identifies the session")
	}
	if s.Format != "" {
		if err := checkFormat(s.Format); err != nil {
			return err
		}
	}
	file, _ := stdout.(*os.File)
	p := &printer{
		command: s, to: stdout, arrived: make(chan struct{}, 1), terminal: file != nil && term.IsTerminal(int(file.Fd())),
	} //nolint:gosec // a file descriptor fits in an int
	o.Message = p.message
	return s.listen(ctx, &o, wanted, p, stderr)
}

// subscribePacket builds the SUBSCRIBE packet from the flags.
func (s *subCommand) subscribePacket(version mqtt.Version) (*mqtt.Subscribe, error) {
	if len(s.Topics) == 0 {
		return nil, usageError("missing -t: specify the topic filter")
	}
	wanted := &mqtt.Subscribe{}
	if s.From != "" {
		switch {
		case version != mqtt.V5:
			return nil, usageError("--from requires MQTT 5")
		case s.QoS != nil && *s.QoS == 0:
			return nil, usageError("--from requires -q 1 or 2, because a QoS 0 subscription receives only live messages")
		}
		wanted.User = []mqtt.UserProperty{{Key: []byte("rocketmqtt-from"), Value: []byte(s.From)}}
	}
	qos := byte(0)
	switch {
	case s.QoS != nil:
		qos = *s.QoS
	case s.From != "":
		qos = 1
	}
	if qos > 2 {
		return nil, usageError("-q %d: want 0, 1 or 2", qos)
	}
	const never = 2 // Retain Handling option that suppresses retained messages
	for _, t := range s.Topics {
		f := mqtt.SubscribeFilter{Filter: []byte(t), QoS: qos}
		if version == mqtt.V5 && (s.NotRetained || s.From != "") {
			f.RetainHandling = never
		}
		wanted.Filters = append(wanted.Filters, f)
	}
	return wanted, s.setSubscribeProperties(wanted)
}

// listen prints messages until it is done or a permanent error occurs. It reconnects if the
// connection is lost.
func (s *subCommand) listen(ctx context.Context, o *client.Options, wanted *mqtt.Subscribe, p *printer, stderr io.Writer) error {
	pause := time.Second
	for first := true; ; first = false {
		c, err := client.Dial(ctx, o)
		if err == nil {
			pause = time.Second
			err = s.receive(ctx, c, wanted, p)
		}
		if done, failed := p.result(); done {
			return failed // a resumed session may deliver all requested messages before the SUBACK
		}
		var refused *client.Refusal
		if err == nil || ctx.Err() != nil || first && c == nil || errors.Is(err, errUsage) || errors.As(err,
			&refused) && !isTransient(refused.Code) {
			return err
		}
		printError(stderr, fmt.Errorf("%w; retrying", err))
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
		pause = min(2*pause, maxRetryDelay)
		// do not request past messages again, because they have already been printed
		wanted.User = slices.DeleteFunc(wanted.User, func(u mqtt.UserProperty) bool { return string(u.Key) == "rocketmqtt-from" })
	}
}

// isTransient reports whether a retry may succeed after the broker has sent this reason code.
func isTransient(code mqtt.ReasonCode) bool {
	return slices.Contains([]mqtt.ReasonCode{
		mqtt.ServerUnavailable, mqtt.ServerBusy, mqtt.ServerShuttingDown, mqtt.KeepAliveTimeout,
		mqtt.ConnectionRateExceeded, mqtt.UseAnotherServer, mqtt.UnspecifiedError,
	}, code)
}

// receive subscribes and waits while messages are printed. It returns nil when no more are wanted.
func (s *subCommand) receive(ctx context.Context, c *client.Client, wanted *mqtt.Subscribe, p *printer) error {
	answer, err := c.Subscribe(ctx, wanted)
	if err != nil {
		_ = c.Close()
		return err
	}
	if s.From != "" && !hasProperty(answer.User, "rocketmqtt-from") && hasProperty(wanted.User, "rocketmqtt-from") {
		_ = c.Close()
		return usageError("--from: this broker does not support replaying stored messages")
	}
	if s.Subscribed {
		return c.Close()
	}
	var quiet <-chan time.Time
	for {
		if s.RetainedOnly {
			quiet = time.After(retainedTimeout)
		}
		select {
		case <-p.arrived:
		case <-quiet:
			return c.Close()
		case <-c.Done():
			return c.Err()
		case <-ctx.Done():
			return c.Close()
		}
	}
}

func hasProperty(all []mqtt.UserProperty, name string) bool {
	return slices.ContainsFunc(all, func(u mqtt.UserProperty) bool { return string(u.Key) == name })
}
