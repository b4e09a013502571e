package rocketmqtt

import (
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/will"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The errors of [Broker.Publish] and [Broker.Subscribe], for use with [errors.Is].
var (
	// ErrUnavailable means that something is down, and that a later attempt may succeed. After this
	// error from Publish, the message may or may not have been published.
	//
	// The functions in [Options] return or wrap it if they cannot decide, for example because their
	// database is down.
	ErrUnavailable = auth.ErrFunctionUnavailable
	// ErrStopped means that the broker has stopped or is stopping.
	ErrStopped = consumer.ErrStopped
	// ErrInvalid means that an argument is malformed, or that this broker does not allow it.
	ErrInvalid = errors.New("invalid argument")
	// ErrTooLarge means that a message exceeds maxPacketSizeInByte or the limit of the store.
	ErrTooLarge = errors.New("the message is too large")
	// ErrFull means that the disk is full, that there are too many delayed messages, or that there
	// is no room to replace a retained message. Nothing has been published.
	ErrFull = errors.New("the store is full")
	// ErrNotRetained means that the message was published, but there was no room to retain it. Its
	// topic has no retained message now.
	ErrNotRetained = node.ErrNotRetained
	// ErrNameInUse means that a running subscription of this broker has the same durable name.
	ErrNameInUse = consumer.ErrNameInUse
)

// classifiedError makes an error match an exported one, without changing its text.
type classifiedError struct {
	error
	class error
}

func (e classifiedError) Unwrap() error { return e.error }

func (e classifiedError) Is(target error) bool { return target == e.class }

func invalid(err error) error { return classifiedError{err, ErrInvalid} }

// classify makes an error of the node match the exported error for its cause, if there is one.
func classify(err error) error {
	cause, class := err, error(nil)
	if fault, ok := errors.AsType[*mqtt.Error](err); ok {
		cause, class = fault.Cause(), ErrUnavailable
		if fault.Code == mqtt.TopicNameInvalid || fault.Code == mqtt.TopicFilterInvalid || fault.Code == mqtt.RetainNotSupported {
			class = ErrInvalid
		}
	}
	switch {
	case errors.Is(cause, store.ErrTooLarge):
		class = ErrTooLarge
	case errors.Is(cause, store.ErrFull), errors.Is(cause, store.ErrDelayedQuota), errors.Is(cause, store.ErrQuota):
		class = ErrFull
	case errors.Is(cause, store.ErrClosed), errors.Is(cause, will.ErrStopping):
		class = ErrStopped
	case errors.Is(cause, store.ErrUnavailable), errors.Is(cause, store.ErrFailed):
		class = ErrUnavailable
	case errors.Is(cause, store.ErrTopic):
		class = ErrInvalid
	case class == nil:
		return err
	}
	return classifiedError{err, class}
}
