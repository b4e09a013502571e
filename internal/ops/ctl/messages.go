package ctl

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

// Messages holds the messages commands.
type Messages struct {
	List    messagesList    `cmd:"" aliases:"ls,history" help:"List the messages in the log that match a filter, newest first."`
	Recent  messagesRecent  `cmd:"" help:"List the last 100 messages that match a filter, including QoS 0 messages since the first call."`
	Get     messagesGet     `cmd:"" help:"Print the whole payload of a listed message."`
	Publish messagesPublish `cmd:"" help:"Publish a message as an operator, without MQTT credentials."`
	Request messagesRequest `cmd:"" help:"Publish a command, and print the device's reply."`
	Receipt messagesReceipt `cmd:"" help:"Show whether a client has acknowledged a message."`
}

func messageView(empty string) view[admin.Seen] {
	return view[admin.Seen]{"TIME ID TOPIC QOS RETAIN SIZE CLIENT USER PAYLOAD", func(m *admin.Seen) []string {
		return []string{timestamp(m.Time), m.ID, m.Topic, qos(m.QoS), yesNo(m.Retained), byteSize(m.Size), sender(m), m.User, preview(m)}
	}, empty}
}

type messagesList struct {
	limited
	Filter string `arg:"" help:"Topic or topic filter."`
}

// Execute implements Command.
func (c *messagesList) Execute(ctx context.Context, e *Env) error {
	list := pages{
		path: "/messages/history", query: params("filter", c.Filter), field: "messages", cursor: "before", size: 100, limit: c.Limit,
	}
	empty := fmt.Sprintf("No messages in the log match %q. A standalone broker logs QoS 0 only with queueQos0.", c.Filter)
	return messageView(empty).printPages(ctx, e, list)
}

type messagesRecent struct {
	Filter string `arg:"" help:"Topic or topic filter."`
}

// Help returns the text that is printed after the usage line.
func (*messagesRecent) Help() string {
	return "The node keeps watching the filter for a short time after each call. To receive every message, use rocketmqtt sub."
}

// Execute implements Command.
func (c *messagesRecent) Execute(ctx context.Context, e *Env) error {
	var found struct {
		pageInfo
		Messages []object[admin.Seen]
		Skipped  int64
	}
	if err := e.API.Get(ctx, "/messages", params("filter", c.Filter), &found); err != nil {
		return err
	}
	if found.Skipped > 0 {
		found.Notes = append(found.Notes, "The node skipped "+termtext.Plural(found.Skipped, "message")+", because they arrived too fast.")
	}
	defer e.notes(found.remarks())
	return messageView(fmt.Sprintf("No recent messages match %q.", c.Filter)).printAll(e, found.Messages)
}

type messagesGet struct {
	Topic string `arg:"" help:"Topic of the message."`
	ID    string `arg:"" help:"ID of the message, as listed."`
}

const payloadHelp = "In a pipe or a file, the payload is written byte for byte. On a terminal, control characters are escaped. " +
	"With --json, a payload that is not UTF-8 is encoded as Base64."

// Help returns the text that is printed after the usage line.
func (*messagesGet) Help() string { return payloadHelp }

// Execute implements Command.
func (c *messagesGet) Execute(ctx context.Context, e *Env) error {
	return printPayload(ctx, e, c.Topic, c.ID)
}

func printPayload(ctx context.Context, e *Env, topic, id string) error {
	body, err := e.API.Stream(ctx, http.MethodGet, "/payload", params("topic", topic, "id", id), nil)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }()
	if !e.JSON && !e.Terminal {
		_, err := io.Copy(e.Stdout, body)
		return err
	}
	whole, err := io.ReadAll(body) // MQTT limits a payload to 256 MiB
	if err != nil {
		return err
	}
	if e.JSON {
		text, encoding := string(whole), "text"
		if !utf8.Valid(whole) {
			text, encoding = base64.StdEncoding.EncodeToString(whole), "base64"
		}
		return e.printJSON(map[string]any{"topic": topic, "size": len(whole), "payload": text, "encoding": encoding})
	}
	return e.writePayload(whole)
}

// writePayload prints a payload, which it escapes only for a terminal.
func (e *Env) writePayload(whole []byte) error {
	if !e.Terminal {
		return e.write(string(whole))
	}
	var b strings.Builder
	for line := range strings.Lines(string(whole)) {
		b.WriteString(termtext.Escape(strings.TrimSuffix(line, "\n")) + "\n")
	}
	return e.write(b.String())
}

// outgoing holds the arguments and flags of the commands that publish.
type outgoing struct {
	Topic         string   `arg:"" help:"Topic, without wildcards."`
	Payload       *string  `arg:"" optional:"" mayBeEmpty:"" help:"Payload. Put -- before one that begins with a dash."`
	File          string   `short:"f" placeholder:"FILE" help:"Read the payload from this file, or from standard input with -."`
	ContentType   string   `placeholder:"TYPE" mayBeEmpty:"" help:"MQTT 5 content type."`
	ResponseTopic string   `placeholder:"TOPIC" help:"MQTT 5 response topic."`
	Property      []string `placeholder:"NAME=VALUE" sep:"none" help:"MQTT 5 user property. May be repeated."`
	Receipt       bool     `help:"Record which clients acknowledge the message, and print the position for messages receipt."`
}

// maxPublished is the size of a payload that fills the API's 4 MiB request body as Base64.
const maxPublished = 3 << 20

func (c *outgoing) readPayload(stdin io.Reader) ([]byte, error) {
	switch {
	case (c.Payload == nil) == (c.File == ""):
		return nil, UsageError("specify either a payload or --file; use '' for an empty payload")
	case c.Payload != nil:
		return []byte(*c.Payload), nil
	case c.File != "-":
		f, err := os.Open(c.File)
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }()
		stdin = f
	}
	payload, err := io.ReadAll(io.LimitReader(stdin, maxPublished+1))
	if len(payload) > maxPublished {
		return nil, UsageError("the API takes payloads of less than 3 MiB\nuse rocketmqtt pub for larger ones")
	}
	return payload, err
}

// buildBody returns the fields that POST /publish and POST /request have in common.
func (c *outgoing) buildBody(e *Env) (body *api.PublishBody, payload []byte, err error) {
	payload, err = c.readPayload(e.Stdin)
	if err != nil {
		return nil, nil, err
	}
	body = &api.PublishBody{
		Topic: c.Topic, Payload: api.StringPayload(base64.StdEncoding.EncodeToString(payload)), Encoding: "base64",
		ContentType: c.ContentType, ResponseTopic: c.ResponseTopic, Receipt: c.Receipt, UserProperties: map[string]string{},
	}
	for _, p := range c.Property { // kong's decoder for maps would replace bytes that are not UTF-8
		name, value, ok := strings.Cut(p, "=")
		if !ok {
			return nil, nil, UsageError(fmt.Sprintf("--property: expected NAME=VALUE but got %q", p))
		}
		body.UserProperties[name] = value
	}
	return body, payload, nil
}

type messagesPublish struct {
	outgoing
	QoS    int      `name:"qos" short:"q" enum:"0,1,2" default:"1" help:"QoS: 0, 1 or 2."`
	Retain bool     `short:"r" help:"Retain the message for later subscribers."`
	Expiry Duration `placeholder:"TIME" help:"Message expiry interval, such as 10m. Default: never."`
}

// Execute implements Command.
func (c *messagesPublish) Execute(ctx context.Context, e *Env) error {
	body, payload, err := c.buildBody(e)
	if err != nil {
		return err
	}
	body.QoS, body.Retain = &c.QoS, c.Retain
	body.Expiry, err = c.Expiry.seconds("--expiry")
	if err != nil {
		return err
	}

	var done object[admin.Published]
	if err := e.API.Post(ctx, "/publish", body, &done); err != nil {
		return err
	}
	if c.Retain && len(payload) > 0 && !done.value.Retained {
		defer e.note("note: The node reports that the message has not been retained. rocketmqtt events may say why.")
	}
	if c.Receipt {
		return e.report(done, "published %s to %q at position %s", byteSize(len(payload)), c.Topic, done.value.Position)
	}
	return e.report(done, "published %s to %q", byteSize(len(payload)), c.Topic)
}
