package api

import (
	"context"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// PublishBody is the request to publish a message.
type PublishBody struct {
	Topic          string            `json:"topic" minLength:"1" maxLength:"65535" doc:"The topic, without wildcards."`
	Payload        Payload           `json:"payload,omitempty" doc:"The payload. A string stands for its content, and any other JSON value is published as it is written. It is empty if omitted or null."`
	Encoding       string            `json:"encoding,omitempty" enum:"text,base64" default:"text" doc:"The encoding of payload."`
	QoS            *int              `json:"qos,omitempty" minimum:"0" maximum:"2" default:"1" doc:"The QoS of the message."`
	Retain         bool              `json:"retain,omitempty" doc:"Retain the message for later subscribers. With an empty payload, this clears the retained message."`
	Expiry         uint32            `json:"expiry,omitempty" doc:"The message expiry interval in seconds. 0 means that the message never expires."`
	Receipt        bool              `json:"receipt,omitempty" doc:"Record which clients acknowledge the message, for GET /receipt. Each delivery then adds up to two small records to the log."`
	ContentType    string            `json:"contentType,omitempty" maxLength:"65535" doc:"The MQTT 5 content type, such as application/json."`
	ResponseTopic  string            `json:"responseTopic,omitempty" maxLength:"65535" doc:"The MQTT 5 topic for a response."`
	UserProperties map[string]string `json:"userProperties,omitempty" doc:"The MQTT 5 user properties, as names and values."`
}

// retainedRoutes registers the routes that list, count and clear retained messages.
func (api *API) retainedRoutes() {
	type list struct {
		Filter string `query:"filter" default:"#" doc:"A topic filter."`
		After  string `query:"after" doc:"The value of next from the previous page."`
		Limit  int    `query:"limit" minimum:"1" maximum:"1000" default:"50" doc:"The maximum number of messages."`
	}
	route(api, operation{
		scope: shared,
		right: operator.View, method: http.MethodGet, path: "/retained",
		summary: "List retained messages; only operators see payloads",
		errors:  causes{invalid: badPage, unavailable: storeDown},
	}, func(ctx context.Context, in *list) (*admin.RetainedPage, error) {
		p, err := api.admin.Retained(in.Filter, in.After, in.Limit)
		if err == nil {
			GuardContent(ctx, api.throttledLog, in.Filter, EachMessage(p.Messages)...)
		}
		return p, err
	})
	type countQuery struct {
		Filter string `query:"filter" default:"#" doc:"A topic filter."`
	}
	type retainedCount struct {
		Count int      `json:"count" doc:"The number of matching retained messages. Pass it as expect to clear them."`
		Notes []string `json:"notes,omitempty" doc:"A remark if this node reads no retained messages."`
	}
	route(api, operation{
		scope: shared,
		right: operator.View, method: http.MethodGet, path: "/retained/count",
		summary: "Count retained messages",
		errors:  causes{invalid: badFilter, unavailable: storeDown},
	}, func(_ context.Context, in *countQuery) (retainedCount, error) {
		n, err := api.admin.CountRetained(in.Filter)
		return retainedCount{n, api.admin.RetainedNotes()}, err
	})
	type clearQuery struct {
		Filter string `query:"filter" required:"true" minLength:"1" doc:"A topic filter."`
		Expect int    `query:"expect" required:"true" minimum:"1" doc:"The expected number of matching messages. If the actual number differs, the request fails and nothing is cleared."`
	}
	type cleared struct {
		Cleared int `json:"cleared" doc:"The number of retained messages that were cleared."`
	}
	route(api, operation{
		scope: shared,
		right: operator.Manage, method: http.MethodDelete, path: "/retained",
		summary: "Clear retained messages",
		errors:  causes{invalid: badFilter, conflict: "The number of messages differs from expect.", unavailable: storeDown},
	}, func(ctx context.Context, in *clearQuery) (cleared, error) {
		n, err := api.admin.ClearRetained(ctx, in.Filter, in.Expect)
		return cleared{n}, err
	})
}

// messageRoutes registers the routes for topics and messages.
func (api *API) messageRoutes() {
	api.topicRoutes()
	api.retainedRoutes()
	api.payloadRoute()
	type recent struct {
		Filter string `query:"filter" required:"true" minLength:"1" doc:"A topic filter."`
	}
	route(api, operation{
		scope: shared,
		right: operator.View, method: http.MethodGet, path: "/messages",
		summary: "List recent messages, and poll for new ones; only operators see payloads",
		errors:  causes{invalid: badFilter, unavailable: "Too many filters are being watched. " + storeDown},
	}, func(ctx context.Context, in *recent) (admin.Watched, error) {
		w, err := api.admin.Messages(in.Filter)
		if err == nil {
			GuardContent(ctx, api.throttledLog, in.Filter, EachMessage(w.Messages)...)
		}
		return w, err
	})
	type history struct {
		Filter string `query:"filter" required:"true" minLength:"1" doc:"A topic or a topic filter."`
		Before string `query:"before" doc:"The value of next from the previous page, or of older from GET /messages."`
		Limit  int    `query:"limit" minimum:"1" maximum:"100" default:"50" doc:"The maximum number of messages."`
	}
	route(api, operation{
		scope: shared,
		right: operator.View, method: http.MethodGet, path: "/messages/history",
		summary: "Page backward through the log; only operators see payloads",
		errors:  causes{invalid: badPage, unavailable: storeDown},
	}, func(ctx context.Context, in *history) (*admin.LoggedPage, error) {
		p, err := api.admin.Logged(in.Filter, in.Before, in.Limit)
		if err == nil {
			GuardContent(ctx, api.throttledLog, in.Filter, EachMessage(p.Messages)...)
		}
		return p, err
	})
	route(api, operation{
		scope: shared,
		right: operator.Publish, method: http.MethodPost, path: "/publish",
		summary: "Publish a message, and wait until it is durable",
		errors:  causes{invalid: "The topic, the payload or a property is invalid.", unavailable: "The store refused the message."},
	}, func(ctx context.Context, in *request[PublishBody]) (admin.Published, error) {
		b := &in.Body
		payload, err := b.Payload.decode(b.Encoding)
		if err != nil {
			return admin.Published{}, err
		}
		return api.admin.Publish(ctx, &admin.Message{
			Topic: b.Topic, Payload: payload, QoS: byte(*b.QoS), Retain: b.Retain, Expiry: b.Expiry, Receipt: b.Receipt,
			ContentType: b.ContentType, ResponseTopic: b.ResponseTopic, UserProperties: b.UserProperties,
		})
	})
}
