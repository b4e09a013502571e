package session

import (
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The end of a connection comes before the next one: CONNACK waits until the wills of the client's
// earlier connections are stored and retained. The connection handles no packet before CONNACK, so
// an "online" message cannot be overtaken by the "offline" will that belongs before it.

const (
	// willTimeout is how long a CONNECT waits for those wills.
	willTimeout = 4 * time.Second
	// A will that another process is publishing is polled at intervals that double up to
	// maxWillPoll.
	minWillPoll = 2 * time.Millisecond
	maxWillPoll = 100 * time.Millisecond
)

var errWillTimeout = errors.New("the store did not confirm it in time")

// publishEarlierWills returns once no earlier connection of the client has a will that is due.
// A non-nil result refuses the CONNECT.
func (c *Client) publishEarlierWills() *mqtt.Error {
	if !c.m.opts.Capabilities.Will {
		return nil
	}
	if err := c.m.awaitWills(c.id); err != nil {
		return &mqtt.Error{
			Code: mqtt.ServerUnavailable, Reason: "the will of its previous connection could not be stored",
			Facts: []any{"err", err},
		}
	}
	return nil
}

func (m *Manager) awaitWills(client string) error {
	var timeout <-chan time.Time
	for poll := minWillPoll; ; poll = min(2*poll, maxWillPoll) {
		// The store is asked first, because it forgets a QoS 0 will before the will is delivered.
		owed, err := m.opts.Store.OwedWills(client)
		if err != nil {
			return err
		}
		w := m.wills.first(client)
		if w == nil && len(owed) == 0 {
			return nil
		}
		if timeout == nil {
			timeout = time.After(willTimeout)
		}
		var done <-chan struct{}
		var again <-chan time.Time
		switch {
		case w != nil:
			done = w.done
		case owed[0].Busy:
			again = time.After(poll)
		default:
			if w = m.beginWillForConnect(owed[0]); w == nil {
				return errStopping
			}
			done = w.done
		}
		select {
		case <-done:
			if w.err != nil {
				return w.err
			}
		case <-again:
		case <-timeout:
			return errWillTimeout
		case <-m.stop:
			return errStopping
		}
	}
}

// beginWillForConnect starts to publish a will without taking one of the sweep's slots, so that a
// returning client does not wait behind the wills of a whole node. Limits.PendingConnects bounds
// these wills. It returns nil during shutdown.
func (m *Manager) beginWillForConnect(o store.PendingWill) *willInFlight {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closing {
		return nil
	}
	w, isNew := m.wills.begin(o.Client, o.Will.ID)
	if isNew {
		m.stopped.Go(func() { m.publishPendingWill(&o, w) })
	}
	return w
}

// cancelsWill reports whether a CONNECT may cancel the will of the stored session s, instead of
// causing it to be published.
func cancelsWill(s *store.Session) bool {
	return s != nil && s.Will != nil && (s.Will.Delay > 0 || s.Stopped || s.Connected)
}
