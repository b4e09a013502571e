package bridge

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

var (
	errClosed = errors.New("the remote broker closed the connection")
	errSilent = errors.New("the remote broker stopped responding")
)

// dial starts to connect. While there is a connection, it tries only to get a better one.
func (r *relay) dial(ctx context.Context) {
	switch {
	case r.dialed != nil || r.successor != nil || r.draining || r.phase == consumer.Idle || r.phase == consumer.Stopped:
		return
	case r.Options.Isolated != nil:
		// Another node may have taken over, and the two would disconnect each other.
		if err := r.Options.Isolated(); err != nil {
			r.finishDial(dialResult{err: err})
			return
		}
	}

	attempt := r.chooseAttempt()
	dialed := make(chan dialResult, 1)
	r.dialed, r.link.dialer.maySweep = dialed, len(r.unswept) > 0 && r.sendsQoS2()
	r.link.workers.Go(func() {
		c, err := attempt(ctx)
		dialed <- dialResult{c, err}
	})
}

// chooseAttempt returns the work of the next dial.
func (r *relay) chooseAttempt() func(context.Context) (*remote, error) {
	c, d, now := r.link.remote, &r.link.dialer, time.Now()
	if c != nil && c.guessed && (!now.Before(c.recheckAt) || !r.prefersFirstAddress()) {
		// The interval doubles, because the guess is usually right.
		c.recheckAt = now.Add(min(now.Sub(r.link.setup.began), maxRecheckInterval))
		return func(ctx context.Context) (*remote, error) { return d.recheck(ctx, c.address, c.terms) }
	}

	first, count := 0, len(r.config.Addresses)
	if c != nil {
		count = 1
	} else if r.config.RoundRobin && r.Counters.Connects.Load() > 0 {
		first = r.address + 1
	}
	return func(ctx context.Context) (*remote, error) { return d.dial(ctx, first, count) }
}

func (r *relay) prefersFirstAddress() bool { return r.address != 0 && !r.config.RoundRobin }

// planImprovement schedules a dial if the current connection may not be the best one.
func (r *relay) planImprovement() {
	if c := r.link.remote; r.prefersFirstAddress() {
		r.redial.Reset(primaryInterval)
	} else if c.guessed {
		r.redial.Reset(max(time.Until(c.recheckAt), primaryInterval))
	}
}

func (r *relay) finishDial(result dialResult) {
	r.dialed, r.now = nil, time.Now()
	switch {
	case result.err == nil:
		r.successor, r.successorSince = result.remote, r.now
	case r.link.remote != nil:
		r.planImprovement()
	case r.phase != consumer.Idle:
		r.provoked = false
		r.retry(result.err, false)
	}
}

// switchOver moves to a better connection. Waiting for the messages in flight avoids duplicates.
func (r *relay) switchOver() {
	limit := r.successorSince.Add(drainTimeout)
	if !r.drained() && r.now.Before(limit) {
		r.wakeAt(limit)
		return
	}
	c := r.successor
	r.successor = nil
	r.adopt(c)
}

// adopt makes c the current connection.
func (r *relay) adopt(c *remote) {
	r.disconnect()
	r.redial.Stop()
	r.link.workers.Go(c.readLoop)
	r.link.workers.Go(c.writeLoop)
	r.active, c.liveness.lastSign = r.now, r.now
	r.link.setup = setup{
		began: r.now, requests: map[uint16]request{},
		isTidy: r.link.setup.isTidy && c.address == r.address, refused: r.link.setup.refused,
	}
	r.link.remote, r.address = c, c.address
	r.ping.Reset(c.keepAlive)
	r.Counters.Connects.Add(1)
	// the better connection was accepted just after the other connection ended
	if r.phase == consumer.Idle || r.phase == consumer.Stopped {
		r.enter(consumer.Connecting, nil)
	}
	r.showVersion(c)
	r.planImprovement()
}

// showVersion reports the version of a new connection, and logs when a fallback begins or ends.
func (r *relay) showVersion(c *remote) {
	hadFallenBack := false
	r.Update(func(status *consumer.Condition) {
		hadFallenBack = status.Fallback != ""
		status.Version, status.Fallback = versionNames[c.version], consumer.Shorten(c.fallback)
	})
	if c.fallback != "" && !hadFallenBack {
		r.Log.Warn("bridge has fallen back to MQTT 3.1.1, which carries no expiry or properties", "bridge", r.config.Name,
			"err", consumer.Shorten(c.fallback))
	} else if c.fallback == "" && hadFallenBack {
		r.Log.Info("bridge has returned to MQTT 5", "bridge", r.config.Name)
	}
}

var versionNames = map[mqtt.Version]string{mqtt.V31: "3.1", mqtt.V311: "3.1.1", mqtt.V5: "5"}

// lose ends a connection that has failed. byRemote means that the remote broker ended it, possibly
// because of a message or a limit.
func (r *relay) lose(err error, byRemote bool) {
	err = r.link.describeLoss(err)
	// With a backlog, a limit may also be exceeded by the requests that start a connection.
	quick := byRemote && r.successor == nil &&
		(len(r.outbox.flight) > 0 || r.setbacks.refused != nil || r.pacer.rate > 0 || (r.setbacks.fruitless > 0 && r.outbox.len() > 0))
	if quick {
		how, refusal := signalClose, &client.Refusal{}
		if errors.As(err, &refusal) && slices.Contains([]mqtt.ReasonCode{
			mqtt.MessageRateTooHigh, mqtt.QuotaExceeded, mqtt.ServerBusy, mqtt.ReceiveMaximumExceeded,
		}, refusal.Code) {
			how = signalLimit
		}
		err = r.failFlight(how, err)
	}
	r.reconnect(err, quick)
}

// reconnect ends the connection, and schedules the next one. quick means that a setback has ended
// it.
func (r *relay) reconnect(err error, quick bool) {
	if r.now.Sub(r.link.setup.began) > r.config.ReconnectMax {
		r.backoff = r.config.ReconnectMin
	}
	r.provoked = quick && (r.pacer.rate > 0 || len(r.outbox.aside.messages) > 0 || r.setbacks.fruitless > 1)
	r.disconnect()
	r.retry(fmt.Errorf("%s: %w", r.config.Addresses[r.address], err), quick)
}

// retry schedules the next connection. The delay grows with decorrelated jitter, as in mosquitto.
func (r *relay) retry(err error, quick bool) {
	if r.draining {
		return
	}
	if r.config.StartType == StartOnce {
		r.enter(consumer.Stopped, err)
	} else {
		r.enter(consumer.Disconnected, err)
	}
	r.dropUnkept()
	if d, helps := r.setbacks.pause(r.config.ReconnectMin); quick && helps {
		r.redial.Reset(d)
		return
	}
	r.Session.Queue.Apply(true)
	r.saveNow = r.saveNow || r.hasUnsavedValues()
	low := r.config.ReconnectMin
	r.backoff = min(low+rand.N(3*r.backoff-low), r.config.ReconnectMax)
	r.redial.Reset(r.backoff)
}

// disconnect closes the current connection, if any. A bridge with a will omits DISCONNECT, so that
// the remote broker publishes the will.
func (r *relay) disconnect() {
	c := r.link.remote
	if c == nil {
		return
	}
	if r.config.Notifications != NotifyBoth {
		c.send(&mqtt.Disconnect{})
	}
	r.link.remote, r.inbox.refusal, r.setbacks.refused, r.setbacks.overdue = nil, nil, nil, false
	r.link.workers.Go(c.close)
	r.requeue(nil)
	for _, m := range r.retained.disconnected() {
		r.outbox.unqueue(m)
		r.complete(m)
	}
}
