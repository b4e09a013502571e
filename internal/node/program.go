package node

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// maxPublishing limits the messages of callers that wait for the store, or have given up on it.
const maxPublishing = 1024

// ErrNotRetained means that Publish has set store.Message.NotRetained.
var ErrNotRetained = errors.New("the message was published, but there is no room to retain it")

// tooLargeError is a store.ErrTooLarge for a message above the packet limit.
type tooLargeError struct{ size, limit int }

func (e tooLargeError) Error() string {
	return fmt.Sprintf("the message has %d bytes, but maxPacketSizeInByte is %d", e.size, e.limit)
}

func (tooLargeError) Unwrap() error { return store.ErrTooLarge }

// programPublisher tracks the messages that the embedding program is publishing.
type programPublisher struct {
	slots    chan struct{} // a semaphore
	stopped  chan struct{}
	stopping atomic.Bool
}

// stop refuses further messages, and waits for the others by taking all slots.
func (p *programPublisher) stop(ctx context.Context) {
	if p == nil || p.stopping.Swap(true) {
		return
	}
	const timeout = 3 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	close(p.stopped)
	for range maxPublishing {
		select {
		case p.slots <- struct{}{}:
		case <-ctx.Done():
		}
	}
}

// Publish publishes a message of the program that embeds the node, which must not use msg
// afterwards. If ctx ends first, the message may still be published.
func (n *Node) Publish(ctx context.Context, msg *store.Message) error {
	if size, limit := len(msg.Topic)+len(msg.Payload), n.cfg.Connections.MaxPacket; size > limit {
		return tooLargeError{size, limit}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case n.program.slots <- struct{}{}:
	case <-n.program.stopped:
		return consumer.ErrStopped
	case <-ctx.Done():
		return ctx.Err()
	}
	result, wanted := make(chan error, 1), msg.Retain
	go func() {
		switch retained, fault := n.sessions.Publish(msg); {
		case fault != nil:
			result <- fault
		case wanted && !retained:
			result <- ErrNotRetained
		default:
			result <- nil
		}
		<-n.program.slots
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Subscribe starts a subscription of the program that embeds the node.
func (n *Node) Subscribe(ctx context.Context, s consumer.Subscription) error {
	s.Expiry = math.MaxUint32
	if longest := config.NegativeIfNever(n.cfg.Sessions.MaxExpiry); longest >= 0 {
		s.Expiry = uint32(min(longest/time.Second, math.MaxUint32))
	}
	return n.consumers.Subscribe(ctx, s)
}
