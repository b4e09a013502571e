package bridge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	tickInterval = time.Second
	// primaryInterval is how often a bridge that uses a fallback address tries its first address.
	primaryInterval = 5 * time.Second
	// republishInterval is how often a state that a broker has refused is published again.
	republishInterval = 5 * time.Second
	// drainTimeout is how long a shutdown waits for the acknowledgments of messages in flight.
	drainTimeout = time.Second
	// stallTime is how long a backlog may make no progress. It leaves time for a tick before a
	// minute has passed.
	stallTime = 55 * time.Second
	// maxListedAside limits consumer.Status.OldestAside.
	maxListedAside = 20
	// maxUnwritten is the amount of output above which the relay stops reading. Only a remote
	// broker that sends without reading reaches it, because messages are not added above
	// batchBytes.
	maxUnwritten = 8 << 20
)

// relay forwards messages for as long as this node owns the bridge's session.
type relay struct {
	*consumer.Attachment
	config  *Config
	out, in routes
	// the fact that chooseClientID has returned
	defaultID string

	*clock
	*state
	saved map[string]bool // the stored facts; false if a failed write has left that in doubt
	// the stored facts include the remote values, which a connection makes obsolete
	savedOffline bool

	taken    []session.Delivery
	outbox   outbox
	inbox    inbox
	setbacks setbacks
	pacer    pacer
	echoes   echoes
	retained *retainedSync

	link link
	// a connection to the first address or with better terms, which replaces link.remote once
	// nothing is in flight
	successor      *remote
	successorSince time.Time
	address        int            // the address of the current or last connection
	phase          consumer.State // never Stalled or Standby
	draining       bool
	provoked       bool // the last connection ended because the relay tested a limit
	slowness       int  // how often the time for a large transfer has been doubled

	unpublished string // the current state, if this broker has refused to store it
	republishAt time.Time
	ownership   store.Waiter // nil unless notifyPhase is waiting for the store

	// when the remote broker last sent anything but PINGRESP, or was sent a message
	active     time.Time
	progressAt time.Time // when the backlog last moved or was empty
	stalled    bool

	dialed  chan dialResult // nil unless a dial is in progress
	redial  *time.Timer
	ping    *time.Ticker
	backoff time.Duration
}

type dialResult struct {
	remote *remote
	err    error
}

// Serve implements consumer.Spec.
func (c *Config) Serve(ctx context.Context, a *consumer.Attachment) error {
	facts := a.Session.Before.Facts()
	c, defaultID := c.chooseClientID(a)
	a.Update(func(status *consumer.Condition) { status.ClientID = c.ClientID })

	followsOtherName, err := c.followsOtherName(a.Options.Store, &a.Session.Before, facts)
	if err != nil {
		a.Session.Close(err)
		return err
	}
	r := newRelay(c, a, facts, followsOtherName)
	r.defaultID = defaultID
	err = r.run(ctx, r.review(c, &a.Session.Before, followsOtherName))
	a.Session.Close(err)
	r.link.workers.Wait()
	return err
}

func newRelay(c *Config, a *consumer.Attachment, facts []string, followsOtherName bool) *relay {
	var marks []string
	if followsOtherName { // as after a removal
		marks = []string{store.StaleFact, store.RolledBackFact}
	}
	r := &relay{
		Attachment: a, config: c, state: loadState(slices.Concat(facts, marks)), saved: map[string]bool{},
		inbox:  inbox{ready: map[reply]bool{}, retained: map[uint16]string{}},
		outbox: outbox{aside: aside{streaks: map[string]streak{}}}, pacer: pacer{fixed: float64(c.MaxPublishRate)},
		redial: time.NewTimer(0), ping: time.NewTicker(c.KeepAlive), backoff: c.ReconnectMin,
		clock: &clock{now: time.Now(), alarm: time.NewTimer(0)}, progressAt: time.Now(),
	}
	r.out, r.in = routesOf(c.Rules)
	r.link = link{
		clock: r.clock, config: c, in: r.in, log: a.Log, state: r.state, inbox: &r.inbox, outbox: &r.outbox,
		dialer: dialer{config: c, maxPacket: a.Options.MaxPacket, dialTCP: a.Options.Dial, known: map[int]terms{}},
	}
	r.retained = newRetainedSync(c, &r.synced, syncEnv{
		clock: r.clock, log: a.Log, store: a.Session, session: a.Session, outbox: &r.outbox, link: &r.link, takeLocal: r.takeLocal,
	})

	for _, f := range facts {
		r.saved[f] = true
	}
	r.scaleLimits()
	r.enter(consumer.Connecting, nil)
	return r
}

// run forwards messages until ctx is done or the session ends. It returns the reason.
func (r *relay) run(ctx context.Context, past downtime) error {
	r.state.adopt(past.before, r.sessionAddress(0))
	if past.hasUnknownPacketIDs() {
		r.distrustPacketIDs(r.config)
		if !r.releaseLocally(past.before.Received...) {
			return r.Session.Err()
		}
	}

	ctx, cancel := context.WithCancel(ctx)
	tick := time.NewTicker(tickInterval)
	defer func() {
		cancel()
		tick.Stop()
		r.stop()
	}()

	r.retained.start(past, r.Session)
	r.save(false)
	r.notifyLocal("0")

	stopping, deadline := ctx.Done(), (<-chan time.Time)(nil)
	for !r.draining || !r.drained() {
		r.advance()
		batches, writes, out := r.remoteChannels()
		var recalled <-chan *mqtt.Publish
		if r.isReady() {
			recalled = r.retained.recalledValues(ctx)
		}

		select {
		case <-r.Session.Ready():
			r.now = time.Now()
			r.takeLocal()
		case b := <-batches:
			r.now = time.Now()
			r.handleBatch(b)
		case p := <-recalled:
			r.retained.handleRecalled(p)
		case writes <- out:
			r.link.remote.swap()
		case <-r.redial.C:
			r.dial(ctx)
		case result := <-r.dialed:
			r.finishDial(result)
		case result := <-r.ownership:
			r.handleOwnership(result.Err)
		case <-r.ping.C:
			r.now = time.Now()
			if r.link.remote != nil {
				r.link.sendPing()
			}
		case <-r.alarm.C:
			r.alarmAt = time.Time{}
		case <-tick.C:
			r.tick()
		case request := <-r.Discards:
			request.Count <- r.discardAside(request.Filter)
		case <-stopping:
			r.draining, stopping, deadline = true, nil, time.After(drainTimeout)
		case <-deadline:
			return ctx.Err()
		case <-r.Session.Ended():
			return r.Session.Err()
		}
	}
	return ctx.Err()
}

// remoteChannels returns the channels of the remote connection, or nil for those that are not to be
// used now.
func (r *relay) remoteChannels() (batches <-chan batch, writes chan<- []byte, out []byte) {
	c := r.link.remote
	if c == nil {
		return nil, nil, nil
	}
	if r.link.setup.step != stepSettling && len(c.out) < maxUnwritten+r.Options.MaxPacket {
		batches = c.batches
	}
	if len(c.out) > 0 {
		writes = c.writes
	}
	return batches, writes, c.out
}

// advance does the work that the last event has made possible.
func (r *relay) advance() {
	r.now = time.Now()
	r.flushReplies()
	if r.phase == consumer.Idle &&
		(r.outbox.len() >= min(r.config.Threshold, r.config.window()) || r.Session.IsFull() || r.outbox.hasBorrowed()) {
		r.enter(consumer.Connecting, nil)
		r.redial.Reset(0)
	}
	if r.successor != nil && !r.draining {
		r.switchOver()
	}
	if r.link.remote != nil && !r.draining && r.link.setup.step != stepReady {
		r.continueSetup()
	}
	if r.isReady() {
		r.checkSetbacks()
	}
	if r.isReady() {
		r.continueSweep()
	}
	if r.isReady() {
		r.link.releaseAbandoned(false)
		r.expireEchoes()
		r.link.endObsoleteFilters()
		if mustSave := r.retained.advance(); mustSave {
			r.saveNow = true
		}
		r.sendQueued()
		r.checkSetbacks() // starts the timer for what was just sent
	}
	if r.saveNow {
		r.save(false)
	}
	r.Counters.Held.Store(int64(r.outbox.countHeld()))
}

func (r *relay) isReady() bool {
	return r.link.remote != nil && r.link.setup.step == stepReady && !r.draining && r.successor == nil
}

// drained reports whether a shutdown has nothing more to wait for.
func (r *relay) drained() bool {
	r.flushReplies()
	return r.link.remote == nil || (len(r.outbox.flight) == 0 && len(r.inbox.order) == 0)
}

func (r *relay) takeLocal() {
	r.taken = r.Session.Take(r.taken)
	if n := r.Session.Queue.TakeExcess(); n > 0 {
		r.Counters.Dropped[consumer.DropQueueLimit].Add(n)
		r.LogDrops(n, fmt.Sprintf("the backlog exceeds %s, which is %d", r.config.Spelling.Of("maxQueuedMessages"), r.config.MaxQueued))
	}
	for name := range r.Session.TakeMissed() {
		r.retained.skipped(name)
	}
	for i := range r.taken {
		switch d := &r.taken[i]; d.Reply {
		case 0:
			r.enqueue(newMessage(d))
		case mqtt.PUBREL:
			r.release(d.PacketID)
		default:
			r.stored(&mqtt.Ack{Type: d.Reply, PacketID: d.PacketID, Code: d.Code})
		}
	}
}

// isBehind reports whether a session has messages in the log that it has not delivered.
func isBehind(local localSession) bool {
	s, _ := local.State()
	return s.Behind
}

func (r *relay) tick() {
	r.now = time.Now()
	r.scaleLimits()
	if r.sessions.changed || r.synced.isUnsaved() || r.hasUnsavedValues() {
		r.saveNow = true
	}
	if r.unpublished != "" && !r.now.Before(r.republishAt) {
		r.notifyPhase()
	}
	r.pacer.tick()
	r.setbacks.slowestAck -= r.setbacks.slowestAck / 64
	r.retained.tick()
	if r.link.remote != nil {
		r.repayWritten()
		r.checkLiveness()
	}
	r.checkProgress()
	switch quiet := r.now.Sub(r.active); {
	case r.link.remote == nil:
	case r.link.setup.step != stepReady && quiet > setupTimeout:
		r.lose(errors.New("timed out setting up the connection"), false)
	case r.isTimeToRetryIncoming():
		r.lose(r.inbox.refusal, false) // the remote broker resends only on a new connection
	case r.config.StartType == StartLazy && quiet >= r.config.IdleTimeout && r.outbox.len() == 0:
		r.disconnect()
		r.enter(consumer.Idle, nil)
	default:
		r.link.repeatNotification()
	}
}

// checkProgress updates the status.
func (r *relay) checkProgress() {
	if r.phase == consumer.Idle || r.Lag() == 0 || (r.outbox.countHeld() == 0 && !isBehind(r.Session)) {
		r.progressAt = r.now
	}
	r.stalled = r.now.Sub(r.progressAt) >= stallTime
	if r.stalled {
		r.dropBorrowed()
	}
	r.Update(func(c *consumer.Condition) { c.Stalled, c.Rate = r.stalled, int(r.pacer.currentRate()) })
	lagging := r.Tick(r.now, r.outbox.oldest())
	if r.phase == consumer.Connected {
		r.Session.Queue.Apply(lagging || r.stalled)
		r.Session.LimitQueue(false)
	}
}

func (r *relay) noteProgress() {
	r.progressAt = r.now
	if r.stalled {
		r.stalled = false
		r.Update(func(c *consumer.Condition) { c.Stalled = false })
	}
}

// stop closes the remote connection. Its goroutines may take a moment to finish.
func (r *relay) stop() {
	r.disconnect()
	r.redial.Stop()
	r.ping.Stop()
	r.alarm.Stop()
	if r.successor != nil {
		_ = r.successor.nc.Close()
	}
	if r.draining && (r.phase == consumer.Connected || r.ownership != nil) {
		r.notifyLocal("0")
	}
	if r.dialed != nil {
		if result := <-r.dialed; result.err == nil {
			_ = result.remote.nc.Close()
		}
	}
	r.stoppedAt = r.Session.Now()
	r.Session.Stop(errors.New("the bridge has stopped"))
	r.takeLocal()
	for _, m := range slices.Concat(r.outbox.queued, r.outbox.aside.messages) {
		// An operator may have ended the session in order to rewind or discard its backlog.
		if m.isDisposable() || (!r.draining && m.Retain && !m.own && m.stage == stagePublishing) {
			r.retained.lost(m)
		}
		if m.isDisposable() {
			r.countOutgoing(m, consumer.DropOffline)
		}
	}
	r.save(true)
	r.Update(func(c *consumer.Condition) { c.Stalled, c.Rate, c.SetAside, c.OldestAside = false, 0, 0, nil })
}

// enter changes the state, and tells the local subscribers if the bridge went up or down.
func (r *relay) enter(next consumer.State, err error) {
	was := r.phase
	r.phase = next
	r.SetState(next, r.config.Addresses[r.address].String(), err)
	if next == consumer.Idle {
		r.Session.Queue.Apply(true)
	}
	if next == consumer.Connected && was != consumer.Connected {
		r.Session.LimitQueue(true) // for the messages that were queued during the outage
		r.Session.Queue.Apply(false)
	}
	if (next == consumer.Connected) != (was == consumer.Connected) {
		r.notifyPhase()
	}
}

// notifyPhase publishes whether the bridge is connected. In a cluster, a "0" waits until the store
// has confirmed that this node owns the session. A node that cannot reach RocketMQ loses its
// connection when another node takes over, and its late "0" would replace the new owner's "1".
func (r *relay) notifyPhase() {
	switch {
	case r.config.Notifications == NotifyNone:
	case r.phase == consumer.Connected:
		r.notifyLocal("1")
	case !r.Options.Store.Clustered():
		r.notifyLocal("0")
	case r.ownership == nil:
		r.ownership = r.Session.ConfirmOwner()
	}
}

func (r *relay) handleOwnership(err error) {
	r.ownership = nil
	switch {
	case r.phase == consumer.Connected: // the bridge has reconnected in the meantime
	case err != nil:
		r.unpublished, r.republishAt = "0", time.Now().Add(republishInterval)
	default:
		r.notifyLocal("0")
	}
}

func (r *relay) notifyLocal(state string) {
	if r.config.Notifications == NotifyNone {
		return
	}
	fault := r.Session.PublishState(r.config.NotificationTopic, state)
	if fault == nil {
		r.unpublished = ""
		return
	}
	if r.unpublished != state {
		r.Log.Warn("failed to publish the state of a bridge", "bridge", r.config.Name, "topic", r.config.NotificationTopic, "err", fault)
	}
	r.unpublished, r.republishAt = state, time.Now().Add(republishInterval)
}
