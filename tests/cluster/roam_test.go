//go:build rocketmq || long

package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// leaveMode is how a client ends its old connection when it moves to another node.
type leaveMode int

const (
	leaveDisconnect leaveMode = iota // send DISCONNECT
	leaveDrop                        // close without DISCONNECT
	leaveOpen                        // leave it open, and wait for the server to close it
	numLeaveModes

	leaveAbandoned // like leaveOpen, but without waiting; see roamer.abandoned
)

// roamer keeps a session connected. It moves the session on request, and when a connection ends
// unexpectedly, it reconnects to the next node that accepts it.
type roamer struct {
	*session
	addrs   []string // addresses of the nodes
	at      int      // index of the current node; guarded by session.mu
	moves   chan moveRequest
	stable  bool          // if set, an unexpected disconnect or a refused CONNECT fails the test
	backoff time.Duration // pause after a failed CONNECT or a lost connection

	// Guarded by session.mu.
	refused   map[string]int // number of failed CONNECTs, by reason
	takeover  []time.Duration
	offline   []time.Duration // durations from an unexpected disconnect to the next CONNACK
	abandoned []*link         // connections left open by leaveAbandoned
}

type moveRequest struct {
	to   int
	mode leaveMode
	done chan<- error
}

func newRoamer(s *session, addrs []string, at int) *roamer {
	return &roamer{session: s, addrs: addrs, at: at, moves: make(chan moveRequest), refused: map[string]int{}}
}

// roam runs until ctx is done, and then disconnects cleanly. It returns an error if it has to stop
// earlier.
func (r *roamer) roam(ctx context.Context, l *link) error {
	for {
		select {
		case <-ctx.Done():
			r.leave(l)
			return nil
		case <-l.ended:
			began := time.Now()
			if r.stable {
				r.mu.Lock()
				r.noteFaultLocked("the connection ended: %v, DISCONNECT %+v", l.err, l.disconnect)
				r.mu.Unlock()
			}
			testutil.WaitUntil(began.Add(r.backoff))
			next, err := r.connectAny(ctx, r.node()+1)
			if err != nil {
				return err
			}
			l = next
			r.mu.Lock()
			r.offline = append(r.offline, time.Since(began))
			r.mu.Unlock()
		case o := <-r.moves:
			next, err := r.move(ctx, l, o)
			o.done <- err
			if err != nil {
				return err
			}
			l = next
		}
	}
}

func (r *roamer) node() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.at
}

// connectAny tries the nodes in turn, starting at the given index, until one accepts the
// connection.
func (r *roamer) connectAny(ctx context.Context, at int) (*link, error) {
	var (
		l   *link
		err error
	)
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	done := testutil.Poll(ctx, func() bool {
		at %= len(r.addrs)
		l, err = r.connect(r.addrs[at])
		if err == nil {
			return true
		}
		r.noteRefusal(err)
		testutil.WaitUntil(time.Now().Add(r.backoff))
		at++
		return false
	})
	if !done {
		return nil, fmt.Errorf("%s could not connect within %v: %w", r.id, connectTimeout, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.at = at
	return l, nil
}

func (r *roamer) noteRefusal(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	reason := "no response"
	if is := new(mqtttest.RefusedError); errors.As(err, &is) {
		reason = is.Error()
	}
	r.refused[reason]++
	if r.stable {
		r.noteFaultLocked("a CONNECT failed: %v", err)
	}
}

// move moves the session to another node.
func (r *roamer) move(ctx context.Context, l *link, o moveRequest) (*link, error) {
	switch o.mode {
	case leaveDisconnect:
		r.leave(l)
	case leaveDrop:
		r.drop(l)
	}
	began := time.Now()
	next, err := r.connectAny(ctx, o.to)
	if o.mode == leaveAbandoned {
		r.mu.Lock()
		r.abandoned = append(r.abandoned, l)
		r.mu.Unlock()
	}
	if err != nil || o.mode != leaveOpen {
		return next, err
	}
	timeout := time.NewTimer(testutil.Timeout)
	defer timeout.Stop()
	select {
	case <-l.ended:
	case <-timeout.C:
		_ = l.conn.Close()
		return next, fmt.Errorf("%s: the connection that was taken over is still open after %v", r.id, testutil.Timeout)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.takeover = append(r.takeover, time.Since(began))
	if r.version == mqtt.V5 && (l.disconnect == nil || l.disconnect.Code != mqtt.SessionTakenOver) && r.stable {
		r.noteFaultLocked("the connection that was taken over ended with %+v: %v", l.disconnect, l.err)
	}
	return next, nil
}
