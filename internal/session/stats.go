package session

import (
	"errors"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Stats are the counters of a Manager.
type Stats struct {
	Connects       atomic.Int64 // accepted CONNECTs
	Refused        [refusals]atomic.Int64
	ProtocolErrors atomic.Int64 // connections closed because the client sent an invalid packet
	// connections closed because a new connection took over the client ID
	TakenOver atomic.Int64
	// PUBLISH packets that had to wait for Limits.PublishRate or PublishBytes
	Throttled atomic.Int64
	Rejected  [rejections]atomic.Int64
	Lagging   atomic.Int64 // times that a session or group fell back from live delivery to catch-up
	Dropped   drop.Ledger

	BudgetWaits atomic.Int64 // times that a session waited for Limits.CatchUpBytes

	Commands CommandStats

	In, Out Traffic
}

// Traffic counts the packets in one direction. Different goroutines receive and send, so padding
// keeps the two directions in separate cache lines.
type Traffic struct {
	_        [64]byte
	Messages [3]atomic.Int64 // PUBLISH packets, by QoS
	Bytes    [3]atomic.Int64 // payload bytes, by QoS
	Acks     [4]atomic.Int64 // PUBACK, PUBREC, PUBREL, PUBCOMP
}

// publish counts n PUBLISH packets.
func (t *Traffic) publish(qos byte, n, payloadBytes int) {
	t.Bytes[qos].Add(int64(payloadBytes))
	t.Messages[qos].Add(int64(n))
}

func (t *Traffic) ack(p mqtt.Type, n int) { t.Acks[p-mqtt.PUBACK].Add(int64(n)) }

// Refusal classifies why a CONNECT was refused.
type Refusal int

// The classes of refusals.
const (
	// the client failed authentication or authorization, is banned, or its will was refused
	RefusedLogin       Refusal = iota
	RefusedProtocol            // the first packet was not a valid CONNECT
	RefusedQuota               // a quota or rate limit was reached, or the store is full
	RefusedUnsupported         // the client requested an unsupported feature
	// the node is busy or shutting down, a takeover timed out, or the store is unavailable
	RefusedUnavailable
	refusals
)

func refusal(code mqtt.ReasonCode) Refusal {
	switch code {
	case mqtt.BadUserNameOrPassword, mqtt.NotAuthorized, mqtt.Banned, mqtt.PayloadFormatInvalid:
		return RefusedLogin
	case mqtt.QuotaExceeded, mqtt.ConnectionRateExceeded:
		return RefusedQuota
	case mqtt.BadAuthMethod, mqtt.RetainNotSupported, mqtt.QoSNotSupported, mqtt.ImplementationSpecific:
		return RefusedUnsupported
	case mqtt.ServerUnavailable, mqtt.ServerBusy, mqtt.UnspecifiedError:
		return RefusedUnavailable
	}
	return RefusedProtocol
}

// Rejection classifies why a publish was rejected.
type Rejection int

// The classes of rejections.
const (
	RejectedTopic  Rejection = iota // no client may publish to the topic
	RejectedDenied                  // this client lacks permission
	RejectedRetain                  // retained messages are disabled
	RejectedFull                    // the disk is full
	RejectedLarge                   // the message exceeds a size limit
	RejectedQuota                   // there are too many retained messages
	// the store or the authorization server failed, or the store is closed
	RejectedFailed
	// the connection ended while the message waited for the rate limit
	RejectedThrottled
	RejectedDelayed // there are too many delayed messages
	RejectedInvalid // Options.Validator has refused the content
	rejections
)

func rejection(err error) Rejection {
	switch {
	case errors.Is(err, store.ErrFull):
		return RejectedFull
	case errors.Is(err, store.ErrTooLarge):
		return RejectedLarge
	case errors.Is(err, store.ErrQuota):
		return RejectedQuota
	case errors.Is(err, store.ErrDelayedQuota):
		return RejectedDelayed
	case errors.Is(err, store.ErrTopic):
		return RejectedTopic
	}
	return RejectedFailed
}
