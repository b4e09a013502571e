package consumer

import (
	"context"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// Sink receives the messages of a consumer that needs no packet IDs.
type Sink interface {
	// Deliver acknowledges a batch by returning nil. The error may be a *Failure. Each call has its
	// own goroutine. Once ctx is done, it has one second to return before its result is ignored.
	Deliver(ctx context.Context, batch []*Message) error
}

// PumpOptions say how a Sink is called.
type PumpOptions struct {
	Lanes        int // the number of concurrent calls
	BatchSize    int
	DropRejected bool
}

// Message is a message that a sink has yet to acknowledge.
type Message struct {
	session.Delivery
	ID      string // for the sink to set; it is kept for the next attempt
	arrived time.Time
}

// size estimates what m adds to a request.
func (m *Message) size() int {
	const envelope = 256
	return len(m.Topic) + m.Length + len(m.Forward) + m.Publisher.Size() + envelope
}

// Failure is a receiver's negative response, and says how to go on.
type Failure struct {
	Err error
	// Response is the beginning of what the receiver said. It may quote a payload, so it is never
	// logged.
	Response   string
	Rejected   bool          // the receiver blames the content of the batch
	TooLarge   bool          // and more precisely its size
	RetryAfter time.Duration // applies to all lanes
}

func (f *Failure) Error() string { return f.Err.Error() }
