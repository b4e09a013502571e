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
	"github.com/rocketmqtt/rocketmqtt/internal/session/receipt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The names of the actions on a client in the audit log.
const (
	actionDisconnect = "disconnect"
	actionEndSession = "delete session"
)

// disconnect closes a client's connection to this node. A persistent session is kept.
func (a *Admin) disconnect(id string) error {
	if c := a.opts.Sessions.Client(id); c != nil {
		c.Disconnect()
		return nil
	}
	one, err := a.localClient(id)
	if err != nil {
		return err
	}
	if one.State == Elsewhere {
		return a.errMoved(id)
	}
	return &Error{
		Kind: Conflict, Title: "the client is not connected", Detail: fmt.Sprintf("%q is offline and has a stored session", id),
		Hint: "to delete the session, use DELETE /client?id=",
	}
}

// errMoved is for an action on a client that turns out to be on another node. The operator sees it
// only if Cluster has not caught up with the client.
func (a *Admin) errMoved(id string) *Error {
	owner, _ := a.cluster.ownerOf(id)
	return errOnOtherNode(id, owner, "the client has just connected there")
}

// errOnOtherNode is for an action that has not reached the client's node.
func errOnOtherNode(id string, owner member, why string) *Error {
	e := &Error{
		Kind: Conflict, Title: "the client is connected to another node", Detail: owner.describe() + ": " + why,
		Hint: "try again, or " + owner.redirect(),
	}
	if !store.KindOf(id).IsConsumer() {
		argument := shellQuote(id)
		if strings.HasPrefix(id, "-") { // only then, because no flag can follow "--"
			argument = "-- " + argument
		}
		e.Hint += "; a short ban also disconnects the client: rocketmqtt bans add --for 10s client " + argument
	}
	return e
}

// awaitEndSession disconnects a client and deletes its session, including its subscriptions and
// pending messages.
func (a *Admin) awaitEndSession(ctx context.Context, id string) error {
	return a.await(ctx, func(ctx context.Context) error { return a.endSession(ctx, id) })
}

func (a *Admin) endSession(ctx context.Context, id string) error {
	switch found, err := a.opts.Sessions.EndSession(ctx, id); {
	case errors.Is(err, store.ErrTakenOver):
		return a.errMoved(id)
	case err != nil:
		return storeError(err)
	case !found:
		if one, err := a.localClient(id); err == nil && one.State == Elsewhere {
			return a.errMoved(id)
		}
		return errClientNotFound(id)
	}
	return nil
}

// Message is a message that an operator publishes.
type Message struct {
	Topic          string
	Payload        []byte
	QoS            byte
	Retain         bool   // with an empty payload, clears the retained message
	Expiry         uint32 // message expiry interval in seconds; 0 means never
	ContentType    string
	ResponseTopic  string
	UserProperties map[string]string
	Receipt        bool // record the acknowledgments; see package receipt

	correlationData []byte
}

// Published is the result of Publish.
type Published struct {
	Retained bool   `json:"retained" doc:"Whether the message was retained. False despite retain being set if there are too many retained messages."`
	Position string `json:"position,omitempty" doc:"Where the message is stored. Pass it to GET /receipt unchanged. Absent for QoS 0 and for a delayed message."`
}

// Publish publishes a message and waits until it is durable, even if ctx is canceled.
func (a *Admin) Publish(ctx context.Context, m *Message) (Published, error) {
	done, err := a.publishWithTimeout(m)
	a.auditPublish(ctx, "publish", m.Topic, err)
	return done, err
}

func (a *Admin) publishWithTimeout(m *Message) (Published, error) {
	msg, err := a.encodeMessage(m)
	if err != nil {
		return Published{}, err
	}
	var done Published
	err = a.await(context.Background(), func(context.Context) error {
		var refusal *Error
		done, refusal = a.publish(msg)
		if refusal != nil {
			return refusal
		}
		return nil
	})
	if err != nil {
		return Published{}, err
	}
	return done, nil
}

// publish waits for the store without a timeout.
func (a *Admin) publish(msg *store.Message) (done Published, _ *Error) {
	var at position
	if receipt.IDOf(msg.Origin) != (receipt.ID{}) {
		at.origin, at.time = msg.Origin, a.opts.Sessions.Now().UnixMilli()
	}
	var fault *mqtt.Error
	at.Position, fault = a.opts.Sessions.PublishAt(msg)
	if fault != nil {
		return done, publishError(fault)
	}
	done.Retained = msg.Retains()
	if at.Offset >= 0 {
		done.Position = at.String()
	}
	return done, nil
}

func (a *Admin) encodeMessage(m *Message) (*store.Message, error) {
	if err := m.checkProperties(); err != nil {
		return nil, err
	}
	if m.Receipt && (m.QoS == 0 || isDelayed(m.Topic)) {
		return nil, &Error{Kind: Invalid, Title: "this message cannot have a receipt", Hint: "use QoS 1 or 2, and no $delayed prefix"}
	}
	p := mqtt.Properties{CorrelationData: m.correlationData}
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
		msg.Expires = a.opts.Sessions.Now().Add(time.Duration(m.Expiry) * time.Second).UnixMilli()
	}
	if m.Receipt {
		msg.Origin = receipt.NewOrigin(true)
	}
	return msg, nil
}

func isDelayed(name string) bool { return strings.HasPrefix(name, "$delayed/") }

// checkProperties rejects text that MQTT cannot carry [MQTT-1.5.4-2]. Subscribers would otherwise
// get a malformed packet.
func (m *Message) checkProperties() error {
	if strings.ContainsAny(m.ResponseTopic, "+#") { // [MQTT-3.3.2-14]
		return &Error{Kind: Invalid, Title: "invalid property", Hint: "use a response topic without wildcards"}
	}
	texts := []string{m.ContentType, m.ResponseTopic}
	for name, value := range m.UserProperties {
		texts = append(texts, name, value)
	}
	for _, text := range texts {
		if len(text) > math.MaxUint16 || strings.ContainsRune(text, 0) || !utf8.ValidString(text) {
			return &Error{
				Kind: Invalid, Title: "invalid property", Hint: "names and values must be at most 65,535 bytes of UTF-8, without U+0000",
			}
		}
	}
	return nil
}

// publishError converts the session manager's refusal of a publish to an Error.
func publishError(e *mqtt.Error) *Error {
	out := &Error{Kind: Invalid, Title: "the message was refused", Detail: e.Reason}
	if e.Code == mqtt.UnspecifiedError || e.Code == mqtt.QuotaExceeded {
		out.Kind = Unavailable
	}
	for i := 0; i+1 < len(e.LogFields); i += 2 {
		switch e.LogFields[i] {
		case "hint":
			out.Hint = fmt.Sprint(e.LogFields[i+1])
		case "key":
			out.Hint = fmt.Sprintf("see the %v setting in docs/reference/configuration.md", e.LogFields[i+1])
		}
	}
	return out
}
