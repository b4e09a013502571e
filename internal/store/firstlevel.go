package store

import "fmt"

// FirstLevelError is the ErrTopic for a first-level topic that has no RocketMQ topic and cannot get
// one. Its value is the first-level topic.
type FirstLevelError string

// Error implements error.
func (e FirstLevelError) Error() string {
	return fmt.Sprintf("%v: first-level topic %q has no RocketMQ topic and cannot get one; create it, or set defaultTopic",
		ErrTopic, string(e))
}

// Unwrap returns ErrTopic.
func (FirstLevelError) Unwrap() error { return ErrTopic }
