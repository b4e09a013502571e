package remoting

import (
	"errors"
	"fmt"
)

// The errors that a request can fail with. An error from a request to a single address is either a
// [*ResponseError], or an [*Error] that matches ErrNotSent or ErrUnknown. In the latter case it may
// also match ErrFull or ErrClosed, as its cause.
var (
	// ErrNotSent means that the peer has definitely not received the request, so it is safe to
	// resend it to any peer.
	ErrNotSent = errors.New("not sent")
	// ErrUnknown means that all or part of the request was written, but the connection was lost or
	// the deadline passed before a response arrived. The peer may have executed the request, or may
	// still do so.
	ErrUnknown = errors.New("outcome unknown")
	// ErrFull means that the connection has too many pending requests or too many unwritten bytes.
	// Such an error also matches ErrNotSent.
	ErrFull = errors.New("the connection's queue is full")
	// ErrClosed means that the client is closed.
	ErrClosed = errors.New("client is closed")
	// ErrTopicNotExist means that the name servers have no route for a topic (code 17). That is
	// also the case for a short time after the topic is created.
	ErrTopicNotExist = errors.New("topic has no route")
	// ErrNoOffset means that a consumer group has no offset for a queue (code 22).
	ErrNoOffset = errors.New("no offset is stored")
	// ErrNotFound means that the requested name server key, topic configuration or message does not
	// exist.
	ErrNotFound = errors.New("not found")
)

// Error is the error of a request that got no response.
type Error struct {
	Addr string // address of the peer
	Kind error  // ErrNotSent or ErrUnknown
	Err  error  // the cause
}

// Error implements error.
func (e *Error) Error() string { return fmt.Sprintf("request to %s: %v: %v", e.Addr, e.Kind, e.Err) }

// Unwrap returns the kind and the cause.
func (e *Error) Unwrap() []error { return []error{e.Kind, e.Err} }

func notSent(addr string, err error) error { return &Error{Addr: addr, Kind: ErrNotSent, Err: err} }
func unknown(addr string, err error) error { return &Error{Addr: addr, Kind: ErrUnknown, Err: err} }
