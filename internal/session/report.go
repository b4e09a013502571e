package session

import (
	"errors"
	"log/slog"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// What a line about a client begins with; e.Reason says why. docs/operations.md lists both.
const (
	refused         = "client refused"       // its CONNECT, or what it sent instead
	cutOff          = "client cut off"       // its connection is ended by the server
	publishRefused  = "publish refused"      // or the connection is closed for it, where the client could not be told otherwise
	notRetained     = "message not retained" // but sent to those who are subscribed
	subscribeFailed = "subscription refused" // it is told so in SUBACK
	notSent         = "message not sent"     // to this client
	heldBack        = "client held back"     // it is not read from for a while
)

// report says in the log why a client was refused, cut off or not served. Nothing else does, here and in package server.
func (l *link) report(what string, e *mqtt.Error) {
	if l.env.opts.Follow.On() {
		l.noteFault(what, e)
	}
	args := make([]any, 0, 10+len(e.Facts))
	args = append(args, "reason", e.Reason)
	if l.id != "" {
		args = append(args, "client", l.id)
	}
	if l.principal != "" {
		args = append(args, "user", l.principal)
	}
	args = append(args, "address", l.peer.Addr)
	if e.Code != mqtt.Success {
		args = append(args, "code", e.Code.String())
	}
	l.env.log.Log(severity(e), what, append(args, e.Facts...)...)
	if tell := l.env.opts.Report; tell != nil {
		tell(&Report{What: what, Client: l.id, Principal: l.principal, Peer: l.peer, Error: e})
	}
}

func severity(e *mqtt.Error) slog.Level {
	switch e.Code {
	case mqtt.KeepAliveTimeout, mqtt.ServerShuttingDown, mqtt.SessionTakenOver: // devices lose their power and their network
		return slog.LevelInfo
	case mqtt.RetainNotSupported:
		return slog.LevelError
	}
	switch e.Reason {
	case noWills, storeFailed:
		return slog.LevelError
	case stopping:
		return slog.LevelInfo
	}
	return slog.LevelWarn
}

// CutOff is told why the server is about to end the connection by itself, with no packet; on any goroutine.
func (l *link) CutOff(e *mqtt.Error) {
	if l.isLive() {
		l.report(cutOff, e)
		return
	}
	(&link{env: l.env, peer: l.peer}).report(refused, e) // CONNECT may be on its way to c
}

// Reasons that stand in several places.
const (
	somebodyElses   = "the client id is in use by another user"
	connectedAgain  = "the client connected again"
	takenElsewhere  = "the client connected to another server"
	noWills         = "wills are turned off"
	noRetained      = "retained messages are turned off"
	storeFailed     = "the store is not available"
	storeAway       = "RocketMQ does not take it now"
	unprintable     = "the topic has control characters"
	reservedTopic   = "the first level of this topic is reserved"
	mayNotPublish   = "the client may not publish to this topic"
	mayNotRead      = "the client may read no topic of this filter"
	mayNotWill      = "the client may not publish to the topic of its will"
	judgeAway       = "the permission server cannot be asked"
	turnOn          = "enableMetaModule=true turns them on"
	stopping        = "server is stopping"
	tooManySessions = "too many sessions are kept for clients that may come back"
)

// storeFault is what a client is told when the store did not take something of it, and why, for the log.
func storeFault(err error) *mqtt.Error {
	say := func(code mqtt.ReasonCode, reason, hint string) *mqtt.Error {
		e := &mqtt.Error{Code: code, Reason: reason, Facts: []any{"err", err}}
		if hint != "" {
			e.Facts = append(e.Facts, "hint", hint)
		}
		return e
	}
	switch {
	case errors.Is(err, store.ErrPrincipal):
		return say(mqtt.NotAuthorized, somebodyElses, "")
	case errors.Is(err, store.ErrTaken):
		return say(mqtt.SessionTakenOver, takenElsewhere, "")
	case errors.Is(err, store.ErrFull):
		return say(mqtt.QuotaExceeded, "the store is full", "free space on the disk, lower retentionTime, or end sessions that nobody comes back to")
	case errors.Is(err, store.ErrTooLarge):
		return say(mqtt.QuotaExceeded, "the message is too large for the store", "")
	case errors.Is(err, store.ErrQuota):
		return say(mqtt.QuotaExceeded, "there are too many retained messages", "raise maxRetainedTopicNum or maxRetainedBytes")
	case errors.Is(err, store.ErrTopic):
		return say(mqtt.TopicNameInvalid, "the topic has no place in the store", "")
	case errors.Is(err, store.ErrAway): // the store says by itself what to do
		return say(mqtt.UnspecifiedError, storeAway, "")
	case errors.Is(err, store.ErrClosed): // PUBACK has no code for it
		return say(mqtt.UnspecifiedError, stopping, "")
	}
	return say(mqtt.UnspecifiedError, storeFailed, "")
}

// storeCode reports that the store did not take something, and returns what the client is told. SessionTakenOver is told by ending the
// connection alone.
func (l *link) storeCode(err error, what string) mqtt.ReasonCode {
	e := storeFault(err)
	if e.Code != mqtt.SessionTakenOver {
		l.report(what, e)
	}
	return e.Code
}
