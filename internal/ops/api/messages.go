package api

import (
	"context"
	"fmt"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// publish is a message to publish.
type publish struct {
	Body struct {
		Topic          string            `json:"topic" minLength:"1" maxLength:"65535"`
		Payload        string            `json:"payload,omitempty"`
		Encoding       string            `json:"encoding,omitempty" enum:"text,base64" default:"text" doc:"What payload is written in."`
		QoS            *int              `json:"qos,omitempty" minimum:"0" maximum:"2" default:"1"`
		Retain         bool              `json:"retain,omitempty" doc:"Keep the message for later subscribers. With an empty payload: clear what is kept."`
		Expiry         uint32            `json:"expiry,omitempty" doc:"Seconds after which it is not delivered any more; 0: never."`
		ContentType    string            `json:"contentType,omitempty" maxLength:"65535"`
		ResponseTopic  string            `json:"responseTopic,omitempty" maxLength:"65535"`
		UserProperties map[string]string `json:"userProperties,omitempty"`
	}
}

// messages are questions about messages, and what can be done with them.
func (api *API) messages() {
	type list struct {
		Filter string `query:"filter" default:"#" doc:"Topic filter."`
		After  string `query:"after" doc:"What next of the page before said."`
		Limit  int    `query:"limit" minimum:"1" maximum:"1000" default:"50" doc:"A page may have some more."`
	}
	route(api, operator.See, http.MethodGet, "/retained", "Retained messages; payloads for operators", func(ctx context.Context, in *list) (*admin.RetainedPage, error) {
		p, err := api.admin.Retained(in.Filter, in.After, in.Limit)
		if err == nil {
			api.hidePayloads(ctx, in.Filter, p.Messages)
		}
		return p, err
	})
	type some struct {
		Filter string `query:"filter" required:"true" minLength:"1" doc:"Topic filter."`
		Expect int    `query:"expect" required:"true" minimum:"1" doc:"How many there are. Another number is refused, and nothing is cleared."`
	}
	type cleared struct {
		Cleared int `json:"cleared"`
	}
	route(api, operator.Act, http.MethodDelete, "/retained", "Clear retained messages", func(ctx context.Context, in *some) (cleared, error) {
		n, err := api.admin.ClearRetained(in.Filter, in.Expect)
		api.audit(ctx, "clear retained messages", fmt.Sprintf("%s (%d)", in.Filter, in.Expect), err)
		return cleared{n}, err
	})
	type lately struct {
		Filter string `query:"filter" required:"true" minLength:"1" doc:"Topic filter."`
	}
	route(api, operator.See, http.MethodGet, "/messages", "What was published lately; ask again to see what comes. Payloads for operators", func(ctx context.Context, in *lately) (admin.Watched, error) {
		w, err := api.admin.Messages(in.Filter)
		if err == nil {
			api.hidePayloads(ctx, in.Filter, w.Messages)
		}
		return w, err
	})
	route(api, operator.Publish, http.MethodPost, "/publish", "Publish a message; the answer comes when it is durable", func(ctx context.Context, in *publish) (admin.Published, error) {
		b := &in.Body
		payload, err := decodePayload(b.Payload, b.Encoding)
		if err != nil {
			return admin.Published{}, err
		}
		out, err := api.admin.Publish(&admin.Message{
			Topic: b.Topic, Payload: payload, QoS: byte(*b.QoS), Retain: b.Retain, Expiry: b.Expiry,
			ContentType: b.ContentType, ResponseTopic: b.ResponseTopic, UserProperties: b.UserProperties,
		})
		if who := WhoOf(ctx); who.Role == operator.Publisher { // it may do so a thousand times a second
			api.looks.Info("published by a back end", "topic", b.Topic, "user", who.Name, "from", who.From)
		} else {
			api.audit(ctx, "publish", b.Topic, err)
		}
		return out, err
	})
}
