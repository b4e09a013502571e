package bridge

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
)

const (
	tickInterval = time.Second
	// primaryInterval is how often a bridge that uses a fallback address tries its first address.
	primaryInterval = 5 * time.Second
	// drainTimeout is how long a shutdown waits for the acknowledgments of messages in flight.
	drainTimeout = time.Second
	// maxUnwritten is the amount of output above which the relay stops reading. Only a remote
	// broker that sends without reading reaches it, because messages are not added above
	// batchBytes.
	maxUnwritten = 8 << 20
)

// relay forwards messages for as long as this node owns the bridge's session.
type relay struct {
	*bridge
	local   *local
	packets []localPacket
	outbox  outbox
	inbox   inbox
	suspect suspicion
	echoes  *echoes

	remote *remote // nil while disconnected
	setup  setup
	// when the remote broker last sent anything but PINGRESP, or was sent a message
	active   time.Time
	address  int // the address of the current or last connection
	state    State
	draining bool
	replay   replay

	dialer  dialer
	dialed  chan dialResult // nil unless a dial is in progress
	redial  *time.Timer
	ping    *time.Ticker
	backoff time.Duration
	workers sync.WaitGroup
}

type dialResult struct {
	remote *remote
	err    error
}

func newRelay(b *bridge, l *local) *relay {
	r := &relay{
		bridge: b, local: l, inbox: newInbox(l.session.Received), echoes: newEchoes(),
		suspect: suspicion{parkTime: b.config.ReconnectMax},
		replay:  replay{missed: true, isNew: !l.session.Resumed},
		dialer:  dialer{config: b.config, maxPacket: b.opts.MaxPacket, dialTCP: b.opts.Dial, known: map[int]terms{}},
		redial:  time.NewTimer(0), ping: time.NewTicker(b.config.KeepAlive), backoff: b.config.ReconnectMin,
	}
	r.enter(Connecting, nil)
	return r
}

// run forwards messages until ctx is done or the session ends. It returns the reason.
func (r *relay) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	tick := time.NewTicker(tickInterval)
	defer func() {
		cancel()
		tick.Stop()
		r.stop()
	}()
	r.notifyLocal("0")
	stopping, deadline := ctx.Done(), (<-chan time.Time)(nil)
	for !r.draining || !r.drained() {
		r.advance()
		batches, writes, out := r.remoteChannels()
		select {
		case <-r.local.wake:
			r.takeLocal()
		case b := <-batches:
			r.handleBatch(b)
		case writes <- out:
			r.remote.swap()
		case <-r.redial.C:
			r.dial(ctx)
		case result := <-r.dialed:
			r.finishDial(result)
		case <-r.ping.C:
			r.send(wire.Ping{})
		case now := <-tick.C:
			r.tick(now)
		case <-stopping:
			r.draining, stopping, deadline = true, nil, time.After(drainTimeout)
		case <-deadline:
			return ctx.Err()
		case <-r.local.closed:
			return r.local.err()
		}
	}
	return ctx.Err()
}

// remoteChannels returns the channels of the remote connection, or nil for those that are not to be
// used now.
func (r *relay) remoteChannels() (batches <-chan batch, writes chan<- []byte, out []byte) {
	c := r.remote
	if c == nil {
		return nil, nil, nil
	}
	if r.setup.phase != phaseSettling && len(c.out) < maxUnwritten+r.opts.MaxPacket {
		batches = c.batches
	}
	if len(c.out) > 0 {
		writes = c.writes
	}
	return batches, writes, c.out
}

// advance does the work that the last event has made possible.
func (r *relay) advance() {
	r.flushReplies()
	switch {
	case r.state == Idle && (r.outbox.len() >= min(r.config.Threshold, r.config.MaxInflight) || r.local.Full()):
		r.enter(Connecting, nil)
		r.redial.Reset(0)
	case r.remote == nil || r.draining:
	case r.setup.phase != phaseReady:
		r.continueSetup()
	}
	if r.remote != nil && r.setup.phase == phaseReady && !r.draining {
		r.sendQueued()
	}
	r.counters.held.Store(int64(r.outbox.len()))
}

// drained reports whether a shutdown has nothing more to wait for.
func (r *relay) drained() bool {
	r.flushReplies()
	return r.remote == nil || len(r.outbox.flight) == 0 && len(r.inbox.order) == 0
}

func (r *relay) takeLocal() {
	r.packets = r.local.take(r.packets)
	now := time.Now()
	for i := range r.packets {
		switch p := &r.packets[i]; {
		case p.message != nil:
			r.enqueue(p.message, now)
		case p.ack.Type == mqtt.PUBREL:
			r.release(p.ack.PacketID, now)
		default:
			r.stored(&p.ack)
		}
	}
}

// send queues a packet for the remote broker, if there is a connection.
func (r *relay) send(p wire.Packet) {
	if r.remote != nil {
		r.remote.send(p)
	}
}

func (r *relay) tick(now time.Time) {
	r.noteLag(now, r.outbox.oldest(), r.suspect.step == stepParked)
	if r.remote == nil {
		// the session is dropping QoS 0 messages
		r.replay.missed = r.replay.missed || r.local.Full()
		return
	}
	r.echoes.tick()
	quiet := now.Sub(r.active)
	switch {
	case r.setup.phase != phaseReady && quiet > setupTimeout:
		r.lose(errors.New("timed out setting up the connection"), false)
	case r.inbox.refusal != nil && now.Sub(r.inbox.refusedAt) >= r.config.ReconnectMax:
		r.lose(r.inbox.refusal, false) // the remote broker resends only on a new connection
	case r.config.StartType == StartLazy && quiet >= r.config.IdleTimeout && r.outbox.len() == 0:
		r.disconnect()
		r.enter(Idle, nil)
	}
}

// dial starts to connect. While there is a connection, it tries only the first address.
func (r *relay) dial(ctx context.Context) {
	switch {
	case r.dialed != nil || r.draining || r.state == Idle || r.state == Stopped:
		return
	case r.opts.Isolated != nil:
		// Another node may have taken over, and the two would disconnect each other.
		if err := r.opts.Isolated(); err != nil {
			r.finishDial(dialResult{err: err})
			return
		}
	}
	first, count := 0, len(r.config.Addresses)
	if r.remote != nil {
		count = 1
	} else if r.config.RoundRobin && r.counters.connects.Load() > 0 {
		first = r.address + 1
	}
	dialed := make(chan dialResult, 1)
	r.dialed = dialed
	r.workers.Go(func() {
		c, err := r.dialer.dial(ctx, first, count)
		dialed <- dialResult{c, err}
	})
}

func (r *relay) finishDial(result dialResult) {
	r.dialed = nil
	switch {
	case result.err == nil:
		r.adopt(result.remote)
	case r.remote != nil:
		r.redial.Reset(primaryInterval)
	case r.state != Idle:
		r.suspect.interrupted()
		r.retry(result.err, false)
	}
}

// adopt makes c the current connection.
func (r *relay) adopt(c *remote) {
	r.disconnect()
	r.redial.Stop()
	r.workers.Go(c.readLoop)
	r.workers.Go(c.writeLoop)
	r.active = time.Now()
	r.setup = setup{began: r.active, isNewSession: !c.present || c.address != r.address}
	r.remote, r.address = c, c.address
	r.ping.Reset(c.keepAlive)
	r.counters.connects.Add(1)
	// the first address answered just after the other connection ended
	if r.state == Idle || r.state == Stopped {
		r.enter(Connecting, nil)
	}
	if c.address != 0 && !r.config.RoundRobin {
		r.redial.Reset(primaryInterval)
	}
}

// lose ends a connection that has failed. byRemote means that the remote broker ended it, possibly
// because of a message.
func (r *relay) lose(err error, byRemote bool) {
	r.loseOver(r.outbox.firstUnaccepted(), err, byRemote)
}

// loseOver is like lose, with the message that was the likely cause, which may be nil.
func (r *relay) loseOver(m *message, err error, byRemote bool) {
	now := false
	if m != nil && byRemote {
		now, err = r.blame(m, err)
	} else {
		r.suspect.interrupted()
	}
	if time.Since(r.setup.began) > r.config.ReconnectMax {
		r.backoff = r.config.ReconnectMin
	}
	err = r.describeLoss(err)
	r.disconnect()
	r.retry(err, now)
}

// retry schedules the next connection. The delay grows with decorrelated jitter, as in mosquitto.
func (r *relay) retry(err error, now bool) {
	if r.draining {
		return
	}
	if r.config.StartType == StartOnce {
		r.enter(Stopped, err)
	} else {
		r.enter(Disconnected, err)
	}
	r.dropUnkept()
	if now {
		r.redial.Reset(0)
		return
	}
	low := r.config.ReconnectMin
	r.backoff = min(low+rand.N(3*r.backoff-low), r.config.ReconnectMax)
	r.redial.Reset(r.backoff)
}

// disconnect closes the current connection, if any. A bridge with a will omits DISCONNECT, so that
// the remote broker publishes the will.
func (r *relay) disconnect() {
	c := r.remote
	if c == nil {
		return
	}
	if r.config.Notifications != NotifyBoth {
		c.send(&mqtt.Disconnect{})
	}
	r.remote, r.inbox.refusal = nil, nil
	r.workers.Go(c.close)
	r.outbox.requeue()
}

// stop closes the remote connection. Its goroutines may take a moment to finish.
func (r *relay) stop() {
	r.disconnect()
	r.redial.Stop()
	r.ping.Stop()
	if r.draining && r.state == Connected {
		r.notifyLocal("0")
	}
	if r.dialed != nil {
		if result := <-r.dialed; result.err == nil {
			_ = result.remote.nc.Close()
		}
	}
	for _, m := range r.outbox.queued {
		if m.QoS == 0 {
			r.countOutgoing(m, DropOffline)
		}
	}
	r.counters.held.Store(0)
}

// enter changes the state, and tells the local subscribers if the bridge went up or down.
func (r *relay) enter(next State, err error) {
	was := r.state
	r.state = next
	r.setState(next, r.config.Addresses[r.address], err)
	if next == Connected && was != Connected {
		r.notifyLocal("1")
	} else if next != Connected && was == Connected {
		r.notifyLocal("0")
	}
}

func (r *relay) notifyLocal(state string) {
	if r.config.Notifications == NotifyNone {
		return
	}
	if fault := r.local.session.PublishState(r.config.NotificationTopic, state); fault != nil {
		r.log.Warn("failed to publish the state of a bridge", "bridge", r.config.Name, "topic", r.config.NotificationTopic, "err", fault)
	}
}
