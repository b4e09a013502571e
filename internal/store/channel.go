package store

import "context"

// Channel carries short-lived frames between the nodes that share a store. A frame goes to all
// nodes that are listening, including its sender. It may be lost, late, repeated or overtaken.
type Channel interface {
	// Listen passes the frames that are sent from now on to receive. It must be called at most
	// once, and does not block. receive is called concurrently, must not block or keep the frame,
	// and reports whether the frame is well formed.
	Listen(receive func(frame []byte) bool)
	// Send returns once a frame is on its way. It succeeds only if this node is listening, so a
	// sender cannot miss the response. A frame may arrive even if Send fails.
	Send(ctx context.Context, frame []byte) error
	// Err returns the reason why this node is known to be unable to send or receive, or nil.
	Err() error
}
