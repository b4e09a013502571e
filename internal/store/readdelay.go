package store

import "time"

// ReadDelay describes a RocketMQ queue whose new messages have not reached the sink.
type ReadDelay struct {
	Queue         Queue
	Topic, Broker string
	Since         time.Time
	Err           error // if it is not nil, the node cannot tell whether there are messages
}
