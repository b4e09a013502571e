package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"iter"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

type pubCommand struct {
	connection
	Topic   string       `short:"t" help:"Topic to publish to."`
	Message *string      `short:"m" xor:"from" help:"Message payload."`
	File    string       `short:"f" xor:"from" placeholder:"FILE" help:"Send the contents of a file as the message."`
	Lines   bool         `short:"l" xor:"from" help:"Send each line of standard input as a message."`
	Stdin   bool         `short:"s" xor:"from" help:"Send all of standard input as one message."`
	Null    bool         `short:"n" xor:"from" help:"Send an empty message. With -r, this deletes the retained message."`
	QoS     byte         `short:"q" name:"qos" default:"0" help:"QoS level: 0, 1 or 2."`
	Retain  bool         `short:"r" help:"Ask the broker to retain the message."`
	Repeat  int          `default:"1" placeholder:"N" help:"Send the message N times."`
	Delay   durationFlag `name:"repeat-delay" placeholder:"TIME" help:"Delay between repeats, in seconds or as a duration such as 500ms."`
	Window  uint16       `short:"M" name:"max-inflight" default:"20" help:"Maximum number of unacknowledged QoS 1 and 2 messages."`
	Place   bool         `help:"Print where each QoS 1 or 2 message is stored, if the broker reports it."`
}

// Help returns the text that is printed after the usage line.
func (*pubCommand) Help() string {
	return "The flags match those of mosquitto_pub. With QoS 1 or 2, exit status 0 means that the broker acknowledged every " +
		"message. Example: rocketmqtt pub -t hello/world -q 1 -m 'first message'"
}

func (p *pubCommand) run(stdout, stderr io.Writer) (code int) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return reportError(stderr, p.publish(ctx, os.Stdin, stdout))
}

func (p *pubCommand) publish(ctx context.Context, stdin io.Reader, stdout io.Writer) error {
	o, topic, err := p.options()
	if err != nil {
		return err
	}
	if p.Topic == "" {
		p.Topic = topic
	}
	messages, err := p.messages(ctx, stdin)
	switch {
	case err != nil:
		return err
	case p.Topic == "":
		return usageError("missing -t: specify the topic")
	case strings.ContainsAny(p.Topic, "+#"):
		return usageError("-t %s: the wildcards + and # are only allowed in subscriptions", p.Topic)
	case p.QoS > 2:
		return usageError("-q %d: want 0, 1 or 2", p.QoS)
	}
	o.Window = int(p.Window)
	if p.Place {
		o.Connect.User = append(o.Connect.User, mqtt.UserProperty{Key: []byte("rocketmqtt-place"), Value: []byte("1")})
	}
	c, err := client.Dial(ctx, &o)
	if err != nil {
		return err
	}
	acks := &ackHandler{stdout: stdout, place: p.Place}
	err = p.send(ctx, c, messages, acks)
	if err == nil {
		err = c.Flush(ctx)
	}
	remaining := c.Close()
	if errors.Is(err, context.Canceled) {
		return err
	}
	return cmp.Or(acks.firstError(), err, remaining)
}

func (p *pubCommand) send(ctx context.Context, c *client.Client, messages iter.Seq2[[]byte, error], acks *ackHandler) error {
	for payload, err := range messages {
		if err != nil {
			return err
		}
		m := &mqtt.Publish{Topic: []byte(p.Topic), Payload: payload, QoS: p.QoS, Retain: p.Retain}
		if err := p.setPublishProperties(m); err != nil {
			return err
		}
		if err := c.Publish(ctx, m, acks.add); err != nil {
			return err
		}
		if acks.firstError() != nil {
			return nil
		}
	}
	return nil
}

// messages returns an iterator over the payloads to send.
func (p *pubCommand) messages(ctx context.Context, stdin io.Reader) (iter.Seq2[[]byte, error], error) {
	var one []byte
	var err error
	switch {
	case p.Lines:
		return readLines(stdin), nil
	case p.Stdin:
		one, err = io.ReadAll(stdin)
	case p.File != "":
		one, err = os.ReadFile(p.File)
	case p.Message != nil:
		one = []byte(*p.Message)
	case !p.Null:
		return nil, usageError("nothing to send: use -m, -f, -l, -s or -n")
	}
	if err != nil {
		return nil, usageError("%w", err)
	}
	return func(yield func([]byte, error) bool) {
		for i := range p.Repeat {
			if i > 0 && !sleep(ctx, time.Duration(p.Delay)) {
				yield(nil, ctx.Err())
				return
			}
			if !yield(one, nil) {
				return
			}
		}
	}, nil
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

// readLines returns an iterator over lines of any length, without their line endings.
func readLines(r io.Reader) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		lines := bufio.NewReader(r)
		for {
			line, err := lines.ReadBytes('\n')
			if err != nil && !errors.Is(err, io.EOF) {
				yield(nil, err)
				return
			}
			if len(line) > 0 && !yield([]byte(strings.TrimRight(string(line), "\r\n")), nil) || err != nil {
				return
			}
		}
	}
}

// ackHandler handles the broker's acknowledgments. It keeps the first error, and prints each
// message's position if --place is set.
type ackHandler struct {
	stdout io.Writer
	place  bool

	mu  sync.Mutex
	err error
}

func (a *ackHandler) firstError() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.err
}

func (a *ackHandler) add(ack *mqtt.Ack, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.place && err == nil {
		err = writePosition(a.stdout, ack.User)
	}
	if a.err == nil {
		a.err = err
	}
}

func writePosition(w io.Writer, properties []mqtt.UserProperty) error {
	if len(properties) == 0 {
		properties = []mqtt.UserProperty{{Key: []byte("place"), Value: []byte("not reported by this broker")}}
	}
	parts := make([]string, 0, len(properties))
	for _, p := range properties {
		parts = append(parts, string(p.Key)+"="+string(p.Value))
	}
	_, err := io.WriteString(w, strings.Join(parts, " ")+"\n")
	return err
}
