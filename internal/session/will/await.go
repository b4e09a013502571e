package will

import (
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// CONNACK waits until the wills of the client's earlier connections are stored and retained. The
// connection handles no packet before CONNACK, so the "offline" will of an old connection can never
// arrive after the "online" message of the new one.

// While another node is publishing a will, the store is polled at intervals that double from
// minWillPoll up to store.MaxWillPoll.
const minWillPoll = 2 * time.Millisecond

// ErrTimeout means that Await has given up.
var ErrTimeout = errors.New("timed out waiting for the store")

// Await publishes the wills of the client's earlier connections that are due, and waits until none
// remain, for at most maxWait.
//
// It also returns nil once hasEnded, which may be nil, reports that the waiting connection has
// ended. If another node has taken that connection over, its own will is listed too, and stays
// undecided until the connection has gone.
func (p *Publisher) Await(client string, maxWait time.Duration, hasEnded func() bool) error {
	var timeout <-chan time.Time
	for poll := minWillPoll; ; poll = min(2*poll, store.MaxWillPoll) {
		// The store is checked before this node's list of wills in flight, because the store
		// forgets a QoS 0 will before that will has been delivered.
		earlier, err := p.opts.Store.EarlierWills(client)
		if err != nil {
			return err
		}
		w := p.first(client)
		if (w == nil && len(earlier) == 0) || (hasEnded != nil && hasEnded()) {
			return nil
		}

		// One timeout covers all wills. It starts only here, because most clients have none.
		if timeout == nil {
			timeout = time.After(maxWait)
		}

		// The CONNECT publishes the next will itself, because PublishDue may have a long backlog.
		if w == nil && !earlier[0].Busy {
			w = p.beginWillForConnect(earlier[0])
			if w == nil {
				return ErrStopping
			}
		}

		timedOut, err := p.awaitWill(client, w, poll, timeout)
		switch {
		case err != nil:
			return err
		case !timedOut:
		case p.opts.KeepWaiting != nil && p.opts.KeepWaiting():
			timeout = time.After(time.Second)
		default:
			return ErrTimeout
		}
	}
}

// awaitWill waits for the result of w. w is nil if the will is store.PendingWill.Busy. Nothing
// signals the end of such a will, so awaitWill then only waits until it is time to poll again.
func (p *Publisher) awaitWill(client string, w *willInFlight, poll time.Duration, timeout <-chan time.Time) (timedOut bool, err error) {
	var done <-chan struct{}
	var again <-chan time.Time
	if w != nil {
		done = w.done
	} else {
		again = time.After(poll)
	}

	select {
	case <-done:
		return false, p.discardIfFull(client, w)
	case <-again:
		return false, nil
	case <-timeout:
		return true, nil
	case <-p.opts.Stop:
		return false, ErrStopping
	}
}

// PublishEarly starts to publish a will that may not be due yet. Await waits for the result.
func (p *Publisher) PublishEarly(w store.PendingWill) { p.beginWillForConnect(w) }

// discardIfFull returns the result of publishing a will whose client is reconnecting. If even the
// part of the disk's reserve that wills may use is full, it withdraws the will instead, because
// this client may be the only one that can free space, by reading its backlog.
func (p *Publisher) discardIfFull(client string, w *willInFlight) error {
	if !errors.Is(w.err, store.ErrFull) {
		return w.err
	}
	err := p.opts.Append(&store.Message{Client: client, Will: true, WillID: w.id, Withdrawn: true}, false)
	if err == nil {
		p.opts.Discarded(client)
		p.opts.Log.Error("failed to publish a will message; dropping it", "client", client, "err", w.err)
	}
	return err
}

// beginWillForConnect starts to publish a will without taking a token from Publisher.slots, so that
// a reconnecting client does not wait behind the wills of all clients of a node.
// Limits.PendingConnects bounds the number of wills that are started this way. It returns nil
// during shutdown.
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
