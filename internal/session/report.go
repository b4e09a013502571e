package session

import (
	"errors"
	"log/slog"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The values of Report.What that other packages act on.
const (
	ReportRefused             = msgRefused
	ReportPublishRefused      = msgPublishRefused
	ReportSubscriptionRefused = msgSubscriptionRefused
	ReportNotSent             = msgNotSent
	ReportDisconnected        = "client cut off"
)

// The log messages for problems with a client. The field "reason" gives the cause.
const (
	msgRefused             = "client refused"
	msgDisconnected        = "client disconnected by the server"
	msgPublishRefused      = "publish refused"
	msgNotRetained         = "message not retained" // but still delivered to current subscribers
	msgSubscriptionRefused = "subscription refused"
	msgSubscriptionDelayed = "subscription delayed"
	msgNotSent             = "message not sent"
	msgThrottled           = "client throttled"
)

// reportKind returns the value of Report.What for a log message. These values appear in the admin
// API, where programs match them, so they must not change with the wording of the log.
func reportKind(msg string) string {
	switch msg {
	case msgDisconnected:
		return ReportDisconnected
	case msgThrottled:
		return "client held back"
	}
	return msg
}

// report logs a problem with the client and passes it to the tracer and to Options.Report. msg is
// one of the constants above. All client problems go through this method, including those that
// package server detects on an accepted connection.
func (l *link) report(msg string, e *mqtt.Error) {
	if l.env.opts.Tracer.Enabled() {
		l.traceFault(msg, e)
	}
	args := make([]any, 0, 10+len(e.LogFields))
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
	if msg == msgRefused && l.withholdsConnack(e) {
		args = append(args, "connack", "none")
	}
	args = append(args, e.LogFields...)
	// packaging/fail2ban/rocketmqtt.conf matches failed logins by the fields up to the address.
	if msg == msgRefused && isFailedLogin(e) {
		l.env.log.LogByAddress(severity(e), l.peer.Addr.Addr(), msg, args...)
	} else {
		l.env.log.Log(severity(e), msg, args...)
	}
	if notify := l.env.opts.Report; notify != nil {
		notify(&Report{What: reportKind(msg), Client: l.id, Principal: l.principal, Peer: l.peer, Error: e})
	}
}

func isFailedLogin(e *mqtt.Error) bool {
	return e.Code == mqtt.BadUserNameOrPassword || e.Code == mqtt.NotAuthorized
}

// drop records that the client does not get a message that matched it.
func (l *link) drop(rec *store.Record, why drop.Reason) {
	l.env.stats.Dropped.Drop(l.id, rec, why)
	if c := l.consumer(); c != nil && rec.Retain {
		c.inbox.noteMissed(rec.Topic)
	}
}

// dropDeleted records that the store deleted n offsets before the session read them.
func (l *link) dropDeleted(from store.Position, n int64) {
	l.env.stats.Dropped.DropUnread(l.id, from, n, drop.Deleted)
	l.env.log.Warn("messages expired from the log before the session read them", "client", l.id, "offsets", n, "hint", cursor.MissedHint)
}

func severity(e *mqtt.Error) slog.Level {
	switch e.Code {
	// these are routine, because devices lose power and network access
	case mqtt.KeepAliveTimeout, mqtt.ServerShuttingDown, mqtt.SessionTakenOver:
		return slog.LevelInfo
	case mqtt.RetainNotSupported:
		return slog.LevelError
	}
	switch e.Reason {
	case noWills, storeFailed:
		return slog.LevelError
	case shuttingDown, nodeImpaired, wrongClock:
		return slog.LevelInfo
	}
	return slog.LevelWarn
}

// Disconnecting logs why the server is about to close the connection on its own initiative. Any
// goroutine may call it.
func (l *link) Disconnecting(e *mqtt.Error) {
	if l.isLive() {
		l.report(msgDisconnected, e)
		return
	}
	// the reader goroutine may be setting the client's identity right now
	(&link{env: l.env, policy: l.policy, peer: l.peer}).report(msgRefused, e)
}

// Reasons and hints that are used in several places.
const (
	otherUsersID          = "the client ID is in use by another user"
	connectedAgain        = "a new connection took over the client ID"
	takenElsewhere        = "the client connected to another node"
	declaredDead          = "the other nodes declared this node dead"
	nodeImpaired          = "this node has lost part of RocketMQ; connect to another one"
	wrongClock            = "this node's clock is wrong; connect to another one"
	noWills               = "will messages are disabled"
	noRetained            = "retained messages are disabled"
	storeFailed           = "the store is not available"
	storeUnavailable      = "RocketMQ is unavailable"
	unprintable           = "the topic contains control characters"
	tooDeep               = "the topic has more than 128 levels"
	reservedTopic         = "the first-level topic is reserved"
	mayNotPublish         = "the client may not publish to this topic"
	mayNotRead            = "the client may not read any topic that matches this filter"
	mayNotPublishWill     = "the client may not publish to its will topic"
	invalidMessage        = "the program has refused the content of the message"
	invalidWill           = "the program has refused the content of the will"
	authorizerUnavailable = "the authorization server is unavailable"
	enableHint            = "set enableMetaModule=true to enable them; retained messages also need retainAvailable=true"
	shuttingDown          = "the server is shutting down"
	tooManySessions       = "there are too many persistent sessions"
)

// storeFault converts a store error into a reason code and reason for the client, with fields for
// the log.
func storeFault(err error) *mqtt.Error {
	say := func(code mqtt.ReasonCode, reason, hint string) *mqtt.Error {
		e := &mqtt.Error{Code: code, Reason: reason, LogFields: []any{"err", err}}
		return limit.Explain(e, fair.HolderIn(err), err, hint)
	}
	switch {
	case errors.Is(err, store.ErrPrincipal):
		return say(mqtt.NotAuthorized, otherUsersID, "")
	case errors.Is(err, store.ErrTakenOver), errors.Is(err, store.ErrOvertaken):
		return say(mqtt.SessionTakenOver, takenElsewhere, "")
	case errors.Is(err, store.ErrFull):
		return say(mqtt.QuotaExceeded, "the store is full", "free up disk space, lower retentionTime, or delete abandoned sessions")
	case errors.Is(err, store.ErrTooLarge):
		return say(mqtt.QuotaExceeded, "the message is too large for the store", "")
	case errors.Is(err, store.ErrDelayedQuota):
		return say(mqtt.QuotaExceeded, "there are too many delayed messages", "raise maxDelayedMessages or maxDelayedBytes")
	case errors.Is(err, store.ErrQuota):
		return say(mqtt.QuotaExceeded, "there are too many retained messages", "raise maxRetainedTopicNum or maxRetainedBytes")
	case store.IsForeignTopic(err):
		return say(mqtt.NotAuthorized, "the first-level topic does not belong to MQTT", store.ForeignTopicHint)
	case errors.Is(err, store.ErrTopic):
		return say(mqtt.TopicNameInvalid, "the store cannot create a queue for the topic", "")
	case errors.Is(err, store.ErrBehind):
		return say(mqtt.UnspecifiedError, "this node is behind a system log", health.SystemLogLagging.Hint)
	case errors.Is(err, store.ErrUnavailable): // the store logs its own advice
		return say(mqtt.UnspecifiedError, storeUnavailable, "")
	case errors.Is(err, store.ErrClosed): // PUBACK has no reason code for a shutdown
		return say(mqtt.UnspecifiedError, shuttingDown, "")
	}
	return say(mqtt.UnspecifiedError, storeFailed, "")
}

// storeCode reports a store error and returns the reason code for the client. A takeover is not
// reported, because the caller ends the connection instead.
func (l *link) storeCode(err error, msg string) mqtt.ReasonCode {
	e := storeFault(err)
	if e.Code != mqtt.SessionTakenOver {
		l.report(msg, e)
	}
	return e.Code
}
