package store

import (
	"errors"
	"fmt"
)

// FirstLevelError is the ErrTopic for a first-level topic that has no RocketMQ topic and cannot get
// one. Its value is the first-level topic.
type FirstLevelError string

// Error implements error.
func (e FirstLevelError) Error() string {
	return fmt.Sprintf("%v: first-level topic %q has no RocketMQ topic and cannot get one; list it in staticFirstTopics and create it, "+
		"or set defaultTopic",
		ErrTopic, string(e))
}

// Unwrap returns ErrTopic.
func (FirstLevelError) Unwrap() error { return ErrTopic }

// ForeignTopicError is the ErrTopic for a first-level topic whose RocketMQ topic exists, but does
// not belong to MQTT. Its value is the first-level topic.
type ForeignTopicError string

// ForeignTopicHint is the remedy for a ForeignTopicError.
const ForeignTopicHint = "if that RocketMQ topic is meant for devices, add it to staticFirstTopics on all nodes and reload them"

// Error implements error.
func (e ForeignTopicError) Error() string {
	return fmt.Sprintf("%v: the RocketMQ topic %q was not created by a node, and is not in staticFirstTopics", ErrTopic, string(e))
}

// Unwrap returns ErrTopic.
func (ForeignTopicError) Unwrap() error { return ErrTopic }

// IsForeignTopic reports whether err wraps a ForeignTopicError.
func IsForeignTopic(err error) bool {
	_, isForeign := errors.AsType[ForeignTopicError](err)
	return isForeign
}

// TopicChecker is implemented by the stores that share their server with other applications.
type TopicChecker interface {
	// CheckTopic returns a ForeignTopicError or nil; see the function CheckTopic.
	CheckTopic(nameOrFilter string) error
}

// CheckTopic returns a ForeignTopicError if a topic or filter begins with a first-level topic that
// log refuses. It may block on the network, and returns nil if in doubt, because it only lets a
// client learn of a refusal early. The store itself neither appends nor returns such messages.
func CheckTopic(log Log, nameOrFilter string) error {
	if checker, ok := log.(TopicChecker); ok {
		return checker.CheckTopic(nameOrFilter)
	}
	return nil
}
