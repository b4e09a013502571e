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
	Topic   string  `short:"t" help:"Topic of the messages."`
	Message *string `short:"m" xor:"from" help:"The message."`
	File    string  `short:"f" xor:"from" placeholder:"FILE" help:"Send what is in a file."`
	Lines   bool    `short:"l" xor:"from" help:"Send each line of the standard input as a message."`
	Stdin   bool    `short:"s" xor:"from" help:"Send the whole standard input as one message."`
	Null    bool    `short:"n" xor:"from" help:"Send an empty message; with -r that ends the retained one."`
	QoS     byte    `short:"q" name:"qos" default:"0" help:"0, 1 or 2."`
	Retain  bool    `short:"r" help:"Have the broker retain the message."`
	Repeat  int     `default:"1" placeholder:"N" help:"Send the message so many times."`
	Delay   span    `name:"repeat-delay" placeholder:"TIME" help:"Time between them, in seconds or such as 500ms."`
	Window  uint16  `short:"M" name:"max-inflight" default:"20" help:"Messages of QoS 1 and 2 that may wait for their acknowledgement."`
	Place   bool    `help:"Print where each message of QoS 1 or 2 is stored, as far as the broker tells."`
}

// Help is printed behind the usage.
func (*pubCommand) Help() string {
	return "Flags are those of mosquitto_pub. Exit code 0: with QoS 1 and 2 the broker has acknowledged all messages. Example: rocketmqtt pub -t hello/world -q 1 -m 'first message'"
}

func (p *pubCommand) run(stdout, stderr io.Writer) (code int) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return failure(stderr, p.publish(ctx, os.Stdin, stdout))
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
		return misuse("-t is missing: the topic")
	case strings.ContainsAny(p.Topic, "+#"):
		return misuse("-t %s: + and # are for subscriptions", p.Topic)
	case p.QoS > 2:
		return misuse("-q %d: want 0, 1 or 2", p.QoS)
	}
	o.Window = int(p.Window)
	if p.Place {
		o.Connect.User = append(o.Connect.User, mqtt.UserProperty{Key: []byte("rocketmqtt-place"), Value: []byte("1")})
	}
	c, err := client.Dial(ctx, &o)
	if err != nil {
		return err
	}
	answers := &answers{stdout: stdout, place: p.Place}
	err = p.send(ctx, c, messages, answers)
	if err == nil {
		err = c.Flush(ctx)
	}
	left := c.Close()
	if errors.Is(err, context.Canceled) {
		return err
	}
	return cmp.Or(answers.first(), err, left)
}

func (p *pubCommand) send(ctx context.Context, c *client.Client, messages iter.Seq2[[]byte, error], answers *answers) error {
	for payload, err := range messages {
		if err != nil {
			return err
		}
		m := &mqtt.Publish{Topic: []byte(p.Topic), Payload: payload, QoS: p.QoS, Retain: p.Retain}
		if err := p.setPublishProperties(m); err != nil {
			return err
		}
		if err := c.Publish(ctx, m, answers.add); err != nil {
			return err
		}
		if answers.first() != nil {
			return nil
		}
	}
	return nil
}

// messages yields the payloads that are to be sent.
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
		return nil, misuse("nothing to send: give -m, -f, -l, -s or -n")
	}
	if err != nil {
		return nil, misuse("%w", err)
	}
	return func(yield func([]byte, error) bool) {
		for i := range p.Repeat {
			if i > 0 && !pause(ctx, time.Duration(p.Delay)) {
				yield(nil, ctx.Err())
				return
			}
			if !yield(one, nil) {
				return
			}
		}
	}, nil
}

// pause waits, and reports whether nobody has cancelled meanwhile.
func pause(ctx context.Context, d time.Duration) bool {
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

// readLines yields lines of any length without their ends.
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

// answers keeps what the broker said of messages.
type answers struct {
	stdout io.Writer
	place  bool

	mu  sync.Mutex
	err error
}

func (a *answers) first() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.err
}

func (a *answers) add(ack *mqtt.Ack, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.place && err == nil {
		err = writePlace(a.stdout, ack.User)
	}
	if a.err == nil {
		a.err = err
	}
}

func writePlace(w io.Writer, properties []mqtt.UserProperty) error {
	if len(properties) == 0 {
		properties = []mqtt.UserProperty{{Key: []byte("place"), Value: []byte("not told by this broker")}}
	}
	parts := make([]string, 0, len(properties))
	for _, p := range properties {
		parts = append(parts, string(p.Key)+"="+string(p.Value))
	}
	_, err := io.WriteString(w, strings.Join(parts, " ")+"\n")
	return err
}
