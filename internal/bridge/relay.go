package bridge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/bridge/mirror"
	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	tickInterval = time.Second
	// primaryInterval is how often a bridge that uses a fallback address tries its first address.
	primaryInterval = 5 * time.Second
	// republishInterval is how often a state that this broker has refused is published again.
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

	*state
	saved   map[string]bool // the stored facts; false if a failed write has left that in doubt
	saveNow bool            // the state has to be saved before more is written to the remote broker
	// the stored facts include the remote values, which a connection makes obsolete
	savedOffline bool

	followsOtherName bool             // see Config.followsOtherName
	importedEnds     []store.Position // the end of the imported backlog, if there is one

	taken    []session.Delivery
	outbox   outbox
	inbox    inbox
	aside    aside
	setbacks setbacks
	pacer    pacer
	echoes   echoes
	recall   recall
	resync   resync

	remote *remote // nil while disconnected
	// a connection to the first address, which replaces remote once nothing is in flight
	successor      *remote
	successorSince time.Time
	setup          setup
	address        int            // the address of the current or last connection
	phase          consumer.State // never Stalled or Standby
	draining       bool
	provoked       bool // the last connection ended because the relay tested a limit
	slowness       int  // how often the time for a large transfer has been doubled

	unpublished string // the current state, if this broker has refused to store it
	republishAt time.Time

	now time.Time // when the current event began
	// when the remote broker last sent anything but PINGRESP, or was sent a message
	active     time.Time
	progressAt time.Time // when the backlog last moved or was empty
	stalled    bool
	alarm      *time.Timer
	alarmAt    time.Time // zero unless alarm is running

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

// Serve implements consumer.Spec.
func (c *Config) Serve(ctx context.Context, a *consumer.Attachment) error {
	facts := a.Session.Before.Facts()
	followsOtherName, err := c.followsOtherName(a.Options.Store, &a.Session.Before, facts)
	if err != nil {
		a.Session.Close(err)
		return err
	}
	r := newRelay(c, a, facts, followsOtherName)
	err = r.run(ctx)
	a.Session.Close(err)
	r.workers.Wait()
	return err
}

func newRelay(c *Config, a *consumer.Attachment, facts []string, followsOtherName bool) *relay {
	var marks []string
	if followsOtherName { // as after a removal
		marks = []string{store.StaleFact, store.RolledBackFact}
	}
	r := &relay{
		Attachment: a, config: c, state: loadState(slices.Concat(facts, marks)), saved: map[string]bool{},
		inbox: inbox{ready: map[reply]bool{}, retained: map[uint16]string{}},
		aside: aside{streaks: map[string]streak{}}, pacer: pacer{fixed: float64(c.MaxPublishRate)},
		outbox: outbox{changes: map[string]int{}}, followsOtherName: followsOtherName,
		dialer: dialer{config: c, maxPacket: a.Options.MaxPacket, dialTCP: a.Options.Dial, known: map[int]terms{}},
		redial: time.NewTimer(0), ping: time.NewTicker(c.KeepAlive), backoff: c.ReconnectMin,
		alarm: time.NewTimer(0), now: time.Now(), progressAt: time.Now(),
	}
	r.out, r.in = routesOf(c.Rules)
	if b, found := a.Session.Before.Imported(); found {
		r.importedEnds = []store.Position{{Queue: b.Queue, Offset: b.To}}
	}
	for _, f := range facts {
		r.saved[f] = true
	}
	r.scaleLimits()
	r.enter(consumer.Connecting, nil)
	return r
}

// start does the part of the initialization that may block.
func (r *relay) start() {
	if r.config.OutgoingRetain && r.mirror.Doubts(mirror.Stale) {
		r.findStaleChanges()
	} else if r.config.OutgoingRetain {
		r.findUnseenChanges()
	}
	r.save(false)
	r.notifyLocal("0")
}

// run forwards messages until ctx is done or the session ends. It returns the reason.
func (r *relay) run(ctx context.Context) error {
	if !r.reviewState() {
		return r.Session.Err()
	}
	ctx, cancel := context.WithCancel(ctx)
	tick := time.NewTicker(tickInterval)
	defer func() {
		cancel()
		tick.Stop()
		r.stop()
	}()
	r.start()
	stopping, deadline := ctx.Done(), (<-chan time.Time)(nil)
	for !r.draining || !r.drained() {
		r.advance()
		batches, writes, out := r.remoteChannels()
		select {
		case <-r.Session.Ready():
			r.now = time.Now()
			r.takeLocal()
		case b := <-batches:
			r.now = time.Now()
			r.handleBatch(b)
		case p := <-r.recalledValues(ctx):
			r.handleRecalled(p)
		case writes <- out:
			r.remote.swap()
		case <-r.redial.C:
			r.dial(ctx)
		case result := <-r.dialed:
			r.finishDial(result)
		case <-r.ping.C:
			r.now = time.Now()
			if r.remote != nil {
				r.sendPing()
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
	c := r.remote
	if c == nil {
		return nil, nil, nil
	}
	if r.setup.step != stepSettling && len(c.out) < maxUnwritten+r.Options.MaxPacket {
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
	if r.remote != nil && !r.draining && r.setup.step != stepReady {
		r.continueSetup()
	}
	if r.isReady() {
		r.checkSetbacks()
	}
	if r.isReady() {
		r.continueSweep()
	}
	if r.isReady() {
		r.releaseAbandoned(false)
		r.expireEchoes()
		r.endObsoleteFilters()
		r.continueResync()
		r.sendQueued()
		r.checkSetbacks() // starts the timer for what was just sent
	}
	if r.saveNow {
		r.save(false)
	}
	r.Counters.Held.Store(int64(r.countHeld()))
}

func (r *relay) isReady() bool {
	return r.remote != nil && r.setup.step == stepReady && !r.draining && r.successor == nil
}

func (r *relay) countHeld() int {
	n := r.outbox.len() + len(r.aside.messages)
	if r.aside.trying != nil {
		n--
	}
	return n
}

// wakeAt makes advance run again no later than t.
func (r *relay) wakeAt(t time.Time) {
	if r.alarmAt.IsZero() || t.Before(r.alarmAt) {
		r.alarmAt = t
		r.alarm.Reset(t.Sub(r.now))
	}
}

// drained reports whether a shutdown has nothing more to wait for.
func (r *relay) drained() bool {
	r.flushReplies()
	return r.remote == nil || (len(r.outbox.flight) == 0 && len(r.inbox.order) == 0)
}

func (r *relay) takeLocal() {
	r.taken = r.Session.Take(r.taken)
	if n := r.Session.Queue.TakeExcess(); n > 0 {
		r.Counters.Dropped[consumer.DropQueueLimit].Add(n)
		r.LogDrop("out", "", fmt.Sprintf("the backlog exceeds maxQueuedMessages, which is %d", r.config.MaxQueued))
	}
	for name := range r.Session.TakeMissed() {
		r.mirror.Mark(name, r.needOfBacklog())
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

// isBehind reports whether the session has messages in the log that it has not delivered.
func (r *relay) isBehind() bool {
	s, _ := r.Session.State()
	return s.Behind
}

// send queues a packet for the remote broker, if there is a connection.
func (r *relay) send(p wire.Packet) {
	if r.remote != nil {
		r.remote.send(p)
	}
}

func (r *relay) tick() {
	r.now = time.Now()
	r.scaleLimits()
	if r.sessions.changed || r.mirror.Unsaved || r.hasUnsavedValues() {
		r.saveNow = true
	}
	if r.unpublished != "" && !r.now.Before(r.republishAt) {
		r.notifyLocal(r.unpublished)
	}
	r.pacer.tick()
	r.setbacks.slowestAck -= r.setbacks.slowestAck / 64
	r.resync.checkNeeds = true
	if due := r.setup.retryAt; !due.IsZero() && r.now.After(due) {
		r.setup.retryAt = time.Time{}
		r.mirror.Resync()
	}
	if r.remote != nil {
		r.repayWritten()
		r.checkLiveness()
	}
	r.checkProgress()
	switch quiet := r.now.Sub(r.active); {
	case r.remote == nil:
	case r.setup.step != stepReady && quiet > setupTimeout:
		r.lose(errors.New("timed out setting up the connection"), false)
	case r.isTimeToRetryIncoming():
		r.lose(r.inbox.refusal, false) // the remote broker resends only on a new connection
	case r.config.StartType == StartLazy && quiet >= r.config.IdleTimeout && r.outbox.len() == 0:
		r.disconnect()
		r.enter(consumer.Idle, nil)
	default:
		r.repeatNotification()
	}
}

// checkProgress updates the status.
func (r *relay) checkProgress() {
	if r.phase == consumer.Idle || r.Lag() == 0 || (r.countHeld() == 0 && !r.isBehind()) {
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
	if r.draining && r.phase == consumer.Connected {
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
	for _, m := range slices.Concat(r.outbox.queued, r.aside.messages) {
		// An operator may have ended the session in order to rewind or discard its backlog.
		if m.isDisposable() || (!r.draining && m.Retain && !m.own && m.stage == stagePublishing) {
			r.mirror.Mark(m.change, mirror.Missed)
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
		r.notifyLocal("1")
	} else if next != consumer.Connected && was == consumer.Connected {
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
