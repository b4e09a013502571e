package ctl

import (
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
)

type messagesRequest struct {
	outgoing
	Wait     Duration `short:"W" placeholder:"TIME" default:"10s" help:"How long to wait for the reply, at most 5m. The command then expires. Default: 10s."`
	Client   string   `placeholder:"ID" help:"Accept only this client's reply."`
	AnyReply bool     `help:"Take the next message on the response topic as the reply, even without correlation data."`
}

// Help returns the text that is printed after the usage line.
func (*messagesRequest) Help() string {
	return "The response topic defaults to TOPIC/response. The reply must repeat the command's correlation data. " +
		"For an MQTT 3 device, put {id} into the response topic, and into the topic or the payload. " +
		"Without a reply, the exit status is 1, and the error says whether the command may have arrived. " + payloadHelp
}

// Execute implements Command.
func (c *messagesRequest) Execute(ctx context.Context, e *Env) error {
	m, payload, err := c.buildBody(e)
	if err != nil {
		return err
	}
	const minWait = 10 * time.Millisecond // see api.CommandBody
	if time.Duration(c.Wait) < minWait || time.Duration(c.Wait) > admin.MaxRequestTimeout {
		return errors.New("--wait must be between 10ms and 5m")
	}
	body := api.CommandBody{
		Topic: m.Topic, Payload: m.Payload, Encoding: m.Encoding,
		ContentType: m.ContentType, ResponseTopic: m.ResponseTopic, Receipt: m.Receipt, UserProperties: m.UserProperties,
		Timeout: time.Duration(c.Wait).Seconds(), Client: c.Client, AnyReply: c.AnyReply,
	}
	if utf8.Valid(payload) { // only text can contain {id}
		body.Payload, body.Encoding = api.StringPayload(string(payload)), "text"
	}

	e.API.Timeout += time.Duration(c.Wait)
	var reply object[admin.Reply]
	if err := e.API.Post(ctx, "/request", body, &reply); err != nil {
		return c.reportFailure(e, err)
	}
	if e.JSON {
		return e.printJSON(reply)
	}
	payload = []byte(reply.value.Payload)
	if reply.value.Encoding == "base64" {
		payload, err = base64.StdEncoding.DecodeString(reply.value.Payload)
		if err != nil {
			return err
		}
	}
	return e.writePayload(payload)
}

// reportFailure prints the outcome of a command that has timed out, and returns err.
func (c *messagesRequest) reportFailure(e *Env, err error) error {
	p, ok := errors.AsType[*apiclient.Problem](err)
	switch {
	case !ok || p.Status != http.StatusGatewayTimeout || p.MayHaveArrived == nil:
	case e.JSON:
		return errors.Join(err, e.printJSON(admin.Outcome{MayHaveArrived: p.MayHaveArrived, Position: p.Position}))
	case c.Receipt && p.Position != "":
		e.note("note: The command is at position %s.", p.Position)
	}
	return err
}

type messagesReceipt struct {
	Client   string `arg:"" help:"Client ID."`
	Position string `arg:"" help:"The position that messages publish --receipt has printed."`
}

// Help returns the text that is printed after the usage line.
func (*messagesReceipt) Help() string {
	return "Prints pending, inflight, acknowledged or unknown. The exit status is 0 only for acknowledged."
}

// Execute implements Command.
func (c *messagesReceipt) Execute(ctx context.Context, e *Env) error {
	var found object[admin.Receipt]
	if err := e.API.Get(ctx, "/receipt", params("client", c.Client, "position", c.Position), &found); err != nil {
		return err
	}
	line := found.value.State
	if found.value.Reason != "" {
		line += ": " + found.value.Reason
	}
	if err := e.report(found, "%s", line); err != nil || found.value.State == admin.ReceiptAcknowledged {
		return err
	}
	return ExitStatus(1)
}
