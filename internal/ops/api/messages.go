package api

import (
	"context"
	"fmt"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// publish is the request to publish a message.
type publish struct {
	Body struct {
		Topic          string            `json:"topic" minLength:"1" maxLength:"65535"`
		Payload        string            `json:"payload,omitempty"`
		Encoding       string            `json:"encoding,omitempty" enum:"text,base64" default:"text" doc:"The encoding of payload."`
		QoS            *int              `json:"qos,omitempty" minimum:"0" maximum:"2" default:"1"`
		Retain         bool              `json:"retain,omitempty" doc:"Retain the message for later subscribers. With an empty payload, this clears the retained message."`
		Expiry         uint32            `json:"expiry,omitempty" doc:"The message expiry interval in seconds. 0 means that the message never expires."`
		ContentType    string            `json:"contentType,omitempty" maxLength:"65535"`
		ResponseTopic  string            `json:"responseTopic,omitempty" maxLength:"65535"`
		UserProperties map[string]string `json:"userProperties,omitempty"`
	}
}

// messageRoutes registers the routes that list, clear and publish messages.
func (api *API) messageRoutes() {
	type list struct {
		Filter string `query:"filter" default:"#" doc:"A topic filter."`
		After  string `query:"after" doc:"The value of next from the previous page."`
		Limit  int    `query:"limit" minimum:"1" maximum:"1000" default:"50" doc:"The approximate page size. A page may contain more messages than this."`
	}
	route(api, operator.View, http.MethodGet, "/retained", "List retained messages; only operators see payloads",
		func(ctx context.Context, in *list) (*admin.RetainedPage, error) {
			p, err := api.admin.Retained(in.Filter, in.After, in.Limit)
			if err == nil {
				api.hidePayloads(ctx, in.Filter, p.Messages)
			}
			return p, err
		})
	type clearQuery struct {
		Filter string `query:"filter" required:"true" minLength:"1" doc:"A topic filter."`
		Expect int    `query:"expect" required:"true" minimum:"1" doc:"The expected number of matching messages. If the actual number differs, the request fails and nothing is cleared."`
	}
	type cleared struct {
		Cleared int `json:"cleared"`
	}
	route(api, operator.Manage, http.MethodDelete, "/retained", "Clear retained messages",
		func(ctx context.Context, in *clearQuery) (cleared, error) {
			n, err := api.admin.ClearRetained(in.Filter, in.Expect)
			api.audit(ctx, "clear retained messages", fmt.Sprintf("%s (%d)", in.Filter, in.Expect), err)
			return cleared{n}, err
		})
	type recent struct {
		Filter string `query:"filter" required:"true" minLength:"1" doc:"A topic filter."`
	}
	route(api, operator.View, http.MethodGet, "/messages", "List recent messages, and poll for new ones; only operators see payloads",
		func(ctx context.Context, in *recent) (admin.Watched, error) {
			w, err := api.admin.Messages(in.Filter)
			if err == nil {
				api.hidePayloads(ctx, in.Filter, w.Messages)
			}
			return w, err
		})
	route(api, operator.Publish, http.MethodPost, "/publish", "Publish a message, and wait until it is durable",
		func(ctx context.Context, in *publish) (admin.Published, error) {
			b := &in.Body
			payload, err := decodePayload(b.Payload, b.Encoding)
			if err != nil {
				return admin.Published{}, err
			}
			out, err := api.admin.Publish(&admin.Message{
				Topic: b.Topic, Payload: payload, QoS: byte(*b.QoS), Retain: b.Retain, Expiry: b.Expiry,
				ContentType: b.ContentType, ResponseTopic: b.ResponseTopic, UserProperties: b.UserProperties,
			})
			// rate limit the log, because a backend may publish 1,000 times per second
			if who := CallerOf(ctx); who.Role == operator.Publisher {
				api.throttledLog.Info("message published through the API", "topic", b.Topic, "user", who.Name, "from", who.From)
			} else {
				api.audit(ctx, "publish", b.Topic, err)
			}
			return out, err
		})
}
