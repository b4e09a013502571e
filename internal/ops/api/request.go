package api

import (
	"context"
	"net/http"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
)

// CommandBody is the request to publish a message and wait for its reply.
type CommandBody struct {
	Topic          string            `json:"topic" minLength:"1" doc:"The topic of the command, without wildcards."`
	Payload        Payload           `json:"payload,omitempty" doc:"The payload. A string stands for its content, and any other JSON value is published as it is written. It is empty if omitted or null."`
	Encoding       string            `json:"encoding,omitempty" enum:"text,base64" default:"text" doc:"The encoding of payload."`
	QoS            *int              `json:"qos,omitempty" minimum:"0" maximum:"1" default:"1" doc:"The QoS of the command. It cannot be 2, because a QoS 2 delivery continues after the message has expired."`
	Timeout        float64           `json:"timeout,omitempty" minimum:"0.01" maximum:"300" default:"10" doc:"How many seconds to wait for the reply. The command then expires."`
	ResponseTopic  string            `json:"responseTopic,omitempty" minLength:"1" doc:"The topic of the reply. The default is topic followed by /response. The reply must repeat the command's correlation data, unless this topic contains {id}. In that case, a random ID replaces the first {id} in both topics and in a text payload."`
	AnyReply       bool              `json:"anyReply,omitempty" doc:"Take the next message on responseTopic as the reply, even without correlation data. Only one such request can wait for a topic, unless each names a different client. Requires the operator role."`
	Client         string            `json:"client,omitempty" minLength:"1" doc:"The client ID of the device. If it is set, only this client's reply counts, so omit it for a device behind a bridge. If the client has a session here, mayHaveArrived ignores the other subscribers, except for those that are known to forward messages."`
	Receipt        bool              `json:"receipt,omitempty" doc:"Record which clients acknowledge the command, for GET /receipt."`
	ContentType    string            `json:"contentType,omitempty" doc:"The MQTT 5 content type, such as application/json."`
	UserProperties map[string]string `json:"userProperties,omitempty" doc:"The MQTT 5 user properties, as names and values."`
}

// requestRoutes registers the routes that tell a back end what became of its commands.
func (api *API) requestRoutes() {
	route(api, operation{
		scope: shared,
		right: operator.Publish, method: http.MethodPost, path: "/request",
		summary:  "Publish a command, and wait for the device's reply",
		timeout:  admin.MaxRequestTimeout + writeTimeout,
		maxBytes: smallBody, // a larger body would hold its share of API.bodies for the whole wait
		errors: causes{
			invalid:     "A topic, the payload or a property is invalid.",
			conflict:    "Another request with anyReply is waiting for the same reply. The command was not sent.",
			unavailable: "Too many requests are waiting, or the store refused the command. See mayHaveArrived.",

			http.StatusRequestEntityTooLarge: "For this operation, the limit is 64 KiB.",
			http.StatusGatewayTimeout:        "No reply arrived in time, and the command has expired. See mayHaveArrived.",
		},
	}, api.request)

	type query struct {
		Client   string `query:"client" required:"true" minLength:"1" doc:"The client ID."`
		Position string `query:"position" required:"true" minLength:"1" maxLength:"100" doc:"The position that the publish returned."`
	}
	route(api, operation{
		scope: shared,
		right: operator.Publish, method: http.MethodGet, path: "/receipt",
		summary: "Find out whether a client has acknowledged a message",
		errors:  causes{invalid: "The position is invalid.", unavailable: storeDown},
	}, func(ctx context.Context, in *query) (admin.Receipt, error) {
		return api.admin.Receipt(ctx, in.Client, in.Position)
	})
}

func (api *API) request(ctx context.Context, in *request[CommandBody]) (*admin.Reply, error) {
	b, who := &in.Body, operator.CallerOf(ctx)
	if b.AnyReply && !who.Role.May(operator.Manage) {
		return nil, &Fault{
			Title: "your role does not allow this", Status: http.StatusForbidden, Detail: "anyReply can read the messages of any topic",
			Hint: "let the device repeat the correlation data, or put {id} into the response topic",
		}
	}
	payload, err := b.Payload.decode(b.Encoding)
	if err != nil {
		return nil, err
	}
	reply, err := api.admin.Request(ctx, &admin.Request{
		Message: admin.Message{
			Topic: b.Topic, Payload: payload, QoS: byte(*b.QoS), Receipt: b.Receipt,
			ContentType: b.ContentType, ResponseTopic: b.ResponseTopic, UserProperties: b.UserProperties,
		},
		Timeout: time.Duration(b.Timeout * float64(time.Second)), Client: b.Client, AnyReply: b.AnyReply,
		IDInPayload: b.Encoding != "base64", Park: func() bool { return listen.Park(ctx) },
	})
	if err != nil {
		return nil, err
	}
	if !StillValid(ctx) {
		return nil, &Fault{
			Title: ErrLoginRevoked.Error(), Status: http.StatusForbidden, Hint: "the user's password or role changed during the request",
			Outcome: admin.Outcome{MayHaveArrived: new(true)},
		}
	}
	if b.AnyReply {
		GuardContent(ctx, api.throttledLog, reply.Topic)
	}
	return reply, nil
}
