// Package peerstest connects nodes in memory, for tests that need no RocketMQ.
package peerstest

import (
	"context"
	"slices"
	"sync"

	"github.com/klauspost/compress/snappy"
)

// Network is a store.Channel that any number of nodes can share. The zero value passes each frame
// to every node at once.
type Network struct {
	mu        sync.Mutex
	receivers []func([]byte) bool
	frames    [][]byte
	intercept func(deliver func())
	err       error
}

// Listen implements store.Channel.
func (n *Network) Listen(receive func(frame []byte) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.receivers = append(n.receivers, receive)
}

// Send implements store.Channel.
func (n *Network) Send(_ context.Context, frame []byte) error {
	if err := n.Err(); err != nil {
		return err
	}

	n.mu.Lock()
	n.frames = append(n.frames, frame)
	receivers, intercept := n.receivers, n.intercept
	n.mu.Unlock()

	for _, receive := range receivers {
		if intercept != nil {
			intercept(func() { receive(frame) })
		} else {
			receive(frame)
		}
	}
	return nil
}

// Err implements store.Channel.
func (n *Network) Err() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.err
}

// Fail sets the result of Send and Err.
func (n *Network) Fail(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.err = err
}

// Intercept leaves each delivery of a frame to f, which may drop, delay or repeat it.
func (n *Network) Intercept(f func(deliver func())) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.intercept = f
}

// Frames returns all frames that have been sent.
func (n *Network) Frames() [][]byte {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.frames)
}

// Text returns the JSON in a frame, which a search of its compressed bytes could miss. It panics
// if the frame is malformed.
func Text(frame []byte) string {
	const headerSize = 25
	text, err := snappy.Decode(nil, frame[headerSize:])
	if err != nil {
		panic(err)
	}
	return string(text)
}
