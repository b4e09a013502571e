package will

import (
	"errors"
	"time"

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

// Await returns once no earlier connection of the client has a will that is due.
func (p *Publisher) Await(client string) error {
	var timeout <-chan time.Time
	for poll := minWillPoll; ; poll = min(2*poll, maxWillPoll) {
		// The store is asked first, because it forgets a QoS 0 will before the will is delivered.
		owed, err := p.opts.Store.OwedWills(client)
		if err != nil {
			return err
		}
		w := p.first(client)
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
			if w = p.beginWillForConnect(owed[0]); w == nil {
				return ErrStopping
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
		case <-p.opts.Stop:
			return ErrStopping
		}
	}
}

// beginWillForConnect starts to publish a will without taking one of the sweep's slots, so that a
// returning client does not wait behind the wills of a whole node. Limits.PendingConnects bounds
// these wills. It returns nil during shutdown.
func (p *Publisher) beginWillForConnect(o store.PendingWill) *willInFlight {
	p.closeMu.Lock()
	defer p.closeMu.Unlock()
	if p.closing {
		return nil
	}
	w, isNew := p.begin(o.Client, o.Will.ID)
	if isNew {
		p.running.Go(func() { p.publishPendingWill(&o, w) })
	}
	return w
}
