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
	Topics       []string `short:"t" name:"topic" sep:"none" help:"Topic filter; may be repeated."`
	Without      []string `short:"T" name:"filter-out" sep:"none" help:"Do not print messages whose topic this filter matches; may be repeated."`
	QoS          *byte    `short:"q" name:"qos" help:"0, 1 or 2. Default: 0, with --from 1."`
	From         string   `placeholder:"WHEN" help:"Begin with messages that are in the log: 1h, 2026-01-31T12:00:00Z, or beginning. Messages that were published with QoS 0 do not come again."`
	Verbose      bool     `short:"v" help:"Print the topic before each message."`
	Format       string   `short:"F" help:"What to print, such as '%I %t %p'; see docs/commands.md."`
	NoNewline    bool     `short:"N" name:"no-eol" help:"Do not end messages with a new line."`
	Count        int      `short:"C" help:"Stop after so many messages."`
	Wait         span     `short:"W" placeholder:"TIME" help:"Stop after this time, in seconds or such as 5m. Then the exit code is 27."`
	NotRetained  bool     `short:"R" name:"no-retained" help:"Do not print retained messages that were there before."`
	RetainedOnly bool     `help:"Print the retained messages, and stop."`
	Subscribed   bool     `short:"E" name:"exit-after-subscribe" help:"Stop once subscribed: for a session that is to collect messages (-c)."`
	Keep         bool     `short:"c" name:"keep-session" help:"Go on with the session of this client id (-i), and leave it behind."`
	Expiry       *uint32  `short:"x" name:"session-expiry" placeholder:"SECONDS" help:"How long the broker keeps the session. Default: for ever with -c."`
}

const (
	exitTimeout  = 27               // as mosquitto_sub's
	retainedTime = time.Second      // without a message, after which no more retained ones are expected
	longestPause = 30 * time.Second // between attempts to connect
)

var errTimeout = errors.New("time is over")

// Help is printed behind the usage.
func (*subCommand) Help() string {
	return "Flags are those of mosquitto_sub. Example: rocketmqtt sub -t 'hello/#' -v --from 1h"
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
		return failure(stderr, err)
	}
	if errors.Is(context.Cause(ctx), errTimeout) {
		return exitTimeout
	}
	return exitStopped
}

func (s *subCommand) subscribe(ctx context.Context, stdout, stderr io.Writer) error {
	o, topic, err := s.options()
	if err != nil {
		return err
	}
	if topic != "" {
		s.Topics = append(s.Topics, topic)
	}
	wanted, err := s.packet(o.Connect.Version)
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
		return misuse("-c needs -i: the client id whose session it is")
	}
	if s.Format != "" {
		if err := checkFormat(s.Format); err != nil {
			return err
		}
	}
	file, _ := stdout.(*os.File)
	p := &printer{command: s, to: stdout, came: make(chan struct{}, 1), terminal: file != nil && term.IsTerminal(int(file.Fd()))} //nolint:gosec // a descriptor fits
	o.Message = p.message
	return s.listen(ctx, &o, wanted, p, stderr)
}

// packet is the SUBSCRIBE that the flags ask for.
func (s *subCommand) packet(version mqtt.Version) (*mqtt.Subscribe, error) {
	if len(s.Topics) == 0 {
		return nil, misuse("-t is missing: the topic filter")
	}
	wanted := &mqtt.Subscribe{}
	if s.From != "" {
		switch {
		case version != mqtt.V5:
			return nil, misuse("--from needs MQTT 5")
		case s.QoS != nil && *s.QoS == 0:
			return nil, misuse("--from needs -q 1 or 2: with QoS 0 a client gets what is published now")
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
		return nil, misuse("-q %d: want 0, 1 or 2", qos)
	}
	const never = 2 // of Retain Handling
	for _, t := range s.Topics {
		f := mqtt.SubscribeFilter{Filter: []byte(t), QoS: qos}
		if version == mqtt.V5 && (s.NotRetained || s.From != "") {
			f.RetainHandling = never
		}
		wanted.Filters = append(wanted.Filters, f)
	}
	return wanted, s.setSubscribeProperties(wanted)
}

// listen prints messages until there is a reason to stop. A connection that is lost is made again.
func (s *subCommand) listen(ctx context.Context, o *client.Options, wanted *mqtt.Subscribe, p *printer, stderr io.Writer) error {
	pause := time.Second
	for first := true; ; first = false {
		c, err := client.Dial(ctx, o)
		if err == nil {
			pause = time.Second
			err = s.follow(ctx, c, wanted, p)
		}
		if done, failed := p.ended(); done {
			return failed // the session may have had all messages before it could subscribe
		}
		var refused *client.Refusal
		if err == nil || ctx.Err() != nil || first && c == nil || errors.Is(err, errUsage) || errors.As(err, &refused) && !passes(refused.Code) {
			return err
		}
		complain(stderr, fmt.Errorf("%w; trying again", err))
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
		pause = min(2*pause, longestPause)
		wanted.User = slices.DeleteFunc(wanted.User, func(u mqtt.UserProperty) bool { return string(u.Key) == "rocketmqtt-from" }) // these were printed
	}
}

// passes reports whether a broker that gave this reason may say something else soon.
func passes(code mqtt.ReasonCode) bool {
	return slices.Contains([]mqtt.ReasonCode{mqtt.ServerUnavailable, mqtt.ServerBusy, mqtt.ServerShuttingDown, mqtt.KeepAliveTimeout, mqtt.ConnectionRateExceeded, mqtt.UseAnotherServer, mqtt.UnspecifiedError}, code)
}

// follow subscribes, and returns nil when nothing more is wanted.
func (s *subCommand) follow(ctx context.Context, c *client.Client, wanted *mqtt.Subscribe, p *printer) error {
	answer, err := c.Subscribe(ctx, wanted)
	if err != nil {
		_ = c.Close()
		return err
	}
	if s.From != "" && !hasProperty(answer.User, "rocketmqtt-from") && hasProperty(wanted.User, "rocketmqtt-from") {
		_ = c.Close()
		return misuse("--from: this broker does not send messages of its log")
	}
	if s.Subscribed {
		return c.Close()
	}
	var quiet <-chan time.Time
	for {
		if s.RetainedOnly {
			quiet = time.After(retainedTime)
		}
		select {
		case <-p.came:
		case <-quiet:
			return c.Close()
		case <-c.Ended():
			return c.Err()
		case <-ctx.Done():
			return c.Close()
		}
	}
}

func hasProperty(all []mqtt.UserProperty, name string) bool {
	return slices.ContainsFunc(all, func(u mqtt.UserProperty) bool { return string(u.Key) == name })
}
