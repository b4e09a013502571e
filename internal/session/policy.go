package session

import (
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Policy holds optional restrictions that apply to all clients. The zero value has none.
type Policy struct {
	ClientIDPrefix string // text that every client ID must begin with
	MaxPayload     int    // maximum size of the payload of a PUBLISH or a will, in bytes

	MaxMessageExpiry time.Duration // see env.LimitExpiry
}

// LimitExpiry applies MaxMessageExpiry to a new message at its publication, which for a will or a
// delayed message is when it is due. The RETAIN flag must be final.
func (e *env) LimitExpiry(m *store.Message) {
	limit := e.opts.Policy.MaxMessageExpiry
	if limit == 0 || m.Retains() || m.Withdrawn {
		return
	}
	if latest := e.now() + limit.Milliseconds(); m.Expires == 0 || m.Expires > latest {
		m.Expires = latest
	}
}

// checkConnect returns the reason to refuse a CONNECT with the given client ID, or nil.
func (o *Policy) checkConnect(id string, p *mqtt.Connect) *mqtt.Error {
	if !strings.HasPrefix(id, o.ClientIDPrefix) {
		return &mqtt.Error{
			Code: mqtt.NotAuthorized, Reason: "the client ID lacks the required prefix", LogFields: []any{"key", "requiredClientIdPrefix"},
		}
	}
	if p.HasWill && o.exceedsPayload(len(p.Will.Payload)) {
		return o.payloadTooLarge(mqtt.PacketTooLarge, string(p.Will.Topic), len(p.Will.Payload))
	}
	return nil
}

func (o *Policy) exceedsPayload(size int) bool { return o.MaxPayload > 0 && size > o.MaxPayload }

func (o *Policy) payloadTooLarge(code mqtt.ReasonCode, name string, size int) *mqtt.Error {
	return &mqtt.Error{
		Code: code, Reason: "the payload is too large",
		LogFields: []any{"topic", name, "size", size, "limit", o.MaxPayload, "key", "maxPayloadSize"},
	}
}

// dropLargePayload reports a PUBLISH that exceeds Policy.MaxPayload, and returns its answer. An
// MQTT 3 client gets a normal acknowledgment, because it would otherwise send the same message
// again after every reconnect.
func (in *receiver) dropLargePayload(name string, size int) mqtt.ReasonCode {
	in.env.stats.Rejected[RejectedLarge].Add(1)
	// PUBACK has no code for the size
	e := in.env.opts.Policy.payloadTooLarge(mqtt.QuotaExceeded, name, size)
	in.report(msgPublishRefused, e)
	if in.version != mqtt.V5 {
		return mqtt.Success
	}
	return e.Code
}
