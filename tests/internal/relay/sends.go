package relay

import (
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// sendFault is a fault that affects only the requests that store messages. It lets a test kill a
// node between two steps that no MQTT client can observe.
type sendFault struct {
	mode     sendMode
	hit      chan struct{} // closed when the fault first affects a request
	answered chan struct{} // closed when RocketMQ answers a request that was held
}

type sendMode int

const (
	passSends sendMode = iota
	holdSends
	dropSendResponses
)

// HoldSends keeps send requests from reaching RocketMQ until Heal is called. Like bytes in transit,
// the held requests can still be delivered after the node has died; see DeliverHeld and
// DiscardHeld. The returned channel is closed when the first request is held.
func (r *Relay) HoldSends() <-chan struct{} { return r.setSendMode(holdSends) }

// DropSendResponses lets RocketMQ store messages but drops its responses until Heal. The returned
// channel is closed when the first response is dropped.
func (r *Relay) DropSendResponses() <-chan struct{} { return r.setSendMode(dropSendResponses) }

func (r *Relay) setSendMode(mode sendMode) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sends.mode, r.sends.hit = mode, make(chan struct{})
	return r.sends.hit
}

func (r *Relay) filterRequest(l *link, f frame) frame {
	// An announcement must not pass for the message that a test is waiting for.
	if !f.isSend() || f.names(r.channelTopic) {
		return f
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	l.pending[f.id()] = r.sends.mode == holdSends
	if r.sends.mode != holdSends {
		return f
	}
	l.held, l.detach = append(l.held, f...), true
	signal(&r.sends.hit)
	return nil
}

func (r *Relay) filterResponse(l *link, f frame) frame {
	id := f.id()
	r.mu.Lock()
	defer r.mu.Unlock()
	wasHeld, isSend := l.pending[id]
	delete(l.pending, id)
	if wasHeld {
		signal(&r.sends.answered)
	}
	if !isSend || r.sends.mode != dropSendResponses {
		return f
	}
	signal(&r.sends.hit)
	return nil
}

// signal closes a channel once.
func signal(c *chan struct{}) {
	if *c != nil {
		close(*c)
		*c = nil
	}
}

func (r *Relay) isDetached(l *link) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return l.detach
}

// takeHeld removes the held requests from all links.
func (r *Relay) takeHeld() map[*link][]byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := map[*link][]byte{}
	for l := range r.links {
		if len(l.held) > 0 {
			all[l], l.held = l.held, nil
		}
	}
	return all
}

// DiscardHeld drops the held requests and closes their connections.
func (r *Relay) DiscardHeld() {
	for l := range r.takeHeld() {
		l.close()
	}
}

// DeliverHeld forwards the held requests of a node that has died, and waits for RocketMQ's
// response.
func (r *Relay) DeliverHeld() error {
	held := r.takeHeld()
	if len(held) != 1 {
		return fmt.Errorf("%d connections have held requests, want 1", len(held))
	}
	answered := make(chan struct{})
	r.mu.Lock()
	r.sends.answered = answered
	r.mu.Unlock()
	for l, requests := range held {
		if _, err := l.server.Write(requests); err != nil {
			return err
		}
	}
	select {
	case <-answered:
		return nil
	case <-time.After(testutil.Timeout):
		return fmt.Errorf("RocketMQ did not answer the held requests within %v", testutil.Timeout)
	}
}
