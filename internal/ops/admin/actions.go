package admin

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Disconnect ends the connection of a client to this node. Its session stays, if it outlives connections.
func (a *Admin) Disconnect(id string) error {
	if c := a.opts.Sessions.Client(id); c != nil {
		c.Disconnect()
		return nil
	}
	one, err := a.Client(id)
	if err != nil {
		return err
	}
	if one.State == Elsewhere {
		return elsewhere()
	}
	return &Error{Kind: Conflict, Title: "the client is not connected", Detail: fmt.Sprintf("the session of %q waits for it", id), Hint: "to delete the session too: DELETE /client?id="}
}

func elsewhere() *Error {
	return &Error{Kind: Conflict, Title: "the client is connected to another node", Hint: "ask that node: this one cannot end its connection"}
}

// endTime is how long an action waits for the store and for connections to end.
const endTime = 10 * time.Second

// EndSession ends the connection of a client and deletes its session, with its subscriptions and all messages that wait for it.
func (a *Admin) EndSession(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, endTime)
	defer cancel()
	switch found, err := a.opts.Sessions.EndSession(ctx, id); {
	case errors.Is(err, store.ErrTaken):
		return elsewhere()
	case err != nil:
		return storeError(err)
	case !found:
		return noClient(id)
	}
	return nil
}

// Message is one that an operator publishes.
type Message struct {
	Topic          string
	Payload        []byte
	QoS            byte
	Retain         bool   // with an empty payload: what is retained is cleared
	Expiry         uint32 // seconds after which it is not delivered any more; 0: never
	ContentType    string
	ResponseTopic  string
	UserProperties map[string]string
}

// Published says what became of a message.
type Published struct {
	Retained bool `json:"retained" doc:"The message is kept for later subscribers. false though it was asked for: there are too many retained messages."`
}

// Publish publishes a message and waits until it is durable.
func (a *Admin) Publish(m *Message) (Published, error) {
	if err := m.checkProperties(); err != nil {
		return Published{}, err
	}
	p := mqtt.Properties{}
	if m.ContentType != "" {
		p.ContentType = []byte(m.ContentType)
	}
	if m.ResponseTopic != "" {
		p.ResponseTopic = []byte(m.ResponseTopic)
	}
	for _, name := range sorted(m.UserProperties) {
		p.User = append(p.User, mqtt.UserProperty{Key: []byte(name), Value: []byte(m.UserProperties[name])})
	}
	msg := &store.Message{Topic: m.Topic, Payload: m.Payload, QoS: m.QoS, Retain: m.Retain, Forward: p.Append(nil)}
	if m.Expiry != 0 {
		msg.Expires = time.Now().Add(time.Duration(m.Expiry) * time.Second).UnixMilli()
	}
	retained, fault := a.opts.Sessions.Publish(msg)
	if fault != nil {
		return Published{}, refusal(fault)
	}
	return Published{Retained: retained}, nil
}

// checkProperties rejects text that MQTT cannot carry [MQTT-1.5.4-2]. Subscribers would otherwise
// get a malformed packet.
func (m *Message) checkProperties() error {
	texts := []string{m.ContentType, m.ResponseTopic}
	for name, value := range m.UserProperties {
		texts = append(texts, name, value)
	}
	for _, text := range texts {
		if len(text) > math.MaxUint16 || strings.ContainsRune(text, 0) || !utf8.ValidString(text) {
			return &Error{Kind: Invalid, Title: "a property is not valid", Hint: "names and values are up to 65,535 bytes of UTF-8, without U+0000"}
		}
	}
	return nil
}

// refusal is an error of a session, for people.
func refusal(e *mqtt.Error) *Error {
	out := &Error{Kind: Invalid, Title: "the message was not taken", Detail: e.Reason}
	if e.Code == mqtt.UnspecifiedError || e.Code == mqtt.QuotaExceeded {
		out.Kind = Unavailable
	}
	for i := 0; i+1 < len(e.Facts); i += 2 {
		switch e.Facts[i] {
		case "hint":
			out.Hint = fmt.Sprint(e.Facts[i+1])
		case "key":
			out.Hint = fmt.Sprintf("see the key %v in docs/configuration.md", e.Facts[i+1])
		}
	}
	return out
}
