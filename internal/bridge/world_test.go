//go:build !race

package bridge

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/bridge/mirror"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const onlyTopic = "t"

// value is a retained message. 0 stands for none, or for a deletion.
type value byte

func (v value) payload() []byte { return []byte{byte(v)}[:min(v, 1)] }

func valueIn(payload []byte) value {
	if len(payload) == 0 {
		return 0
	}
	return value(payload[0])
}

// localValue is a value on this broker.
type localValue struct {
	value    value
	incoming bool
}

// packet is a message in the remote session.
type packet struct {
	value         value
	mustNotRepeat bool // a subscription has brought it, so it may be delivered only if it is new
	afterAck      bool // it follows the acknowledgment that is on its way
}

// world surrounds a real retainedSync and outbox with two brokers that share one two-way topic. It
// is their store, session and link, and carries one outgoing message at a time.
type world struct {
	variant
	plain
	sync   retainedSync
	synced syncState
	outbox outbox
	clock  clock

	untaken  []value  // the local changes that the session still holds
	log      []value  // all local changes
	replayed []value  // the backlog that an operator has made, during a restart
	in       []packet // the remote session
	lastCalm time.Time
	answers  answer // during a step
	backup   *world
	room     []message // the memory of the outbox, which copyTo reuses
}

type variant struct {
	qos   byte // at 0, the sessions queue nothing; at 2, a resent change does not take effect again
	hides bool // the remote broker applies No Local to retained messages
}

// plain is the comparable part of a world.
type plain struct {
	here      localValue
	there     value
	isOurs    bool // the bridge has published there
	connected bool
	repeats   bool // the values of a snapshot or a copy were delivered again
	expectation
}

func newWorld(v variant) *world {
	// The alarm is always due, so that it is never set. The search decides when to advance.
	w := &world{variant: v, synced: loadState(nil).synced, clock: clock{now: time.Unix(2, 0), alarmAt: time.Unix(1, 0)}}
	w.sync.config = &Config{
		Rules: []Rule{{Pattern: "#", Out: true, In: true, QoS: v.qos}}, OutgoingRetain: true, AttemptUnsubscribe: true,
	}
	w.start(downtime{isBlank: true})
	return w
}

func (w *world) env() syncEnv {
	return syncEnv{clock: &w.clock, store: w, session: w, outbox: &w.outbox, link: w, takeLocal: w.take}
}

func (w *world) clone() *world {
	return w.copyTo(&world{sync: retainedSync{changes: map[string]int{}}})
}

// copyTo makes c the same world a moment later. No timeout expires in so short a time.
func (w *world) copyTo(c *world) *world {
	room, changes := c.room[:0], c.sync.changes
	*c = *w
	c.clock.now = w.clock.now.Add(time.Microsecond)
	c.untaken, c.log, c.in = slices.Clip(w.untaken), slices.Clip(w.log), slices.Clone(w.in)
	c.synced = syncState{w.synced.mirror.Clone(), slices.Clone(w.synced.replayEnds)}
	c.sync.syncEnv, c.sync.syncState, c.sync.changes = c.env(), &c.synced, changes
	clear(changes)
	maps.Copy(changes, w.sync.changes)

	out, sent := w.out(), len(w.outbox.flight)
	c.room = slices.Grow(room, len(out))[:len(out)]
	for i, m := range out {
		c.room[i], out[i] = *m, &c.room[i]
	}
	c.outbox.flight, c.outbox.queued = out[:sent:sent], out[sent:]

	y := &c.sync.resync
	y.differing, y.probes.active = slices.Clip(y.differing), slices.Clone(y.probes.active)
	y.displaced.byTopic = maps.Clone(y.displaced.byTopic)
	if y.scan != nil {
		y.scan = new(*y.scan)
	}
	return c
}

// out returns the outgoing messages, oldest first.
func (w *world) out() []*message { return slices.Concat(w.outbox.flight, w.outbox.queued) }

func (w *world) awaitsAck() bool { return len(w.outbox.flight) > 0 }

func (w *world) shows() bool { return w.there != 0 && (!w.hides || !w.isOurs) }

// These methods are the changes and faults.

func (w *world) changeHere(v value) {
	w.here, w.untaken = localValue{value: v}, append(w.untaken, v)
	if w.qos > 0 {
		w.log = append(w.log, v)
	}
	if !w.connected {
		w.take()
	}
}

func (w *world) changeThere(v value) {
	w.there, w.isOurs = v, false
	if w.connected || w.qos > 0 {
		w.in = append(w.in, packet{value: v, afterAck: w.awaitsAck()})
	}
}

func (w *world) cut() {
	w.take()
	if !w.connected {
		return
	}

	w.connected = false
	if w.awaitsAck() {
		w.outbox.putBack(w.land())
	}
	for _, m := range w.sync.disconnected() {
		w.complete(m)
	}
	w.dropDisposable()
	if w.qos == 0 {
		w.in = nil
	}
}

// restart replaces the retainedSync. It keeps only what is stored.
func (w *world) restart(how mirror.Start, past downtime) {
	w.allowRestart(how != mirror.Crashed)
	offline := !w.connected || how == mirror.Stopped
	w.cut()
	unacknowledged := w.out()
	w.synced.mirror, w.outbox = mirror.Load(w.synced.mirror.Save(offline), how), outbox{}
	w.start(past)

	for _, v := range w.replayed {
		w.enqueue(w.newChange(v, replayedID))
	}
	w.replayed = nil
	for _, old := range unacknowledged {
		if !old.own && !past.backlogChanged && !past.rolledBack {
			m := w.newChange(valueIn(old.Payload), liveID)
			m.Dup, m.sentAt = true, old.sentAt
			w.enqueue(m)
		}
	}
}

func (w *world) start(past downtime) {
	past.before = &store.Session{Cursor: w.BacklogEnds()} // any earlier replay is over
	w.sync = *newRetainedSync(w.sync.config, &w.synced, w.env())
	w.sync.setLimits(10, 10)
	w.sync.start(past, w)
}

// replaceBacklog is a rewind or a discard.
func (w *world) replaceBacklog(with []value) {
	w.take()
	for _, m := range w.out() {
		if !m.own {
			w.sync.lost(m)
		}
	}
	w.replayed = with
	w.restart(mirror.Stopped, downtime{backlogChanged: true})
}

func (w *world) restore() {
	old := w.backup.clone()
	wasConnected := old.connected
	old.cut()
	for _, m := range old.out() {
		if !m.own {
			w.replayed = append(w.replayed, valueIn(m.Payload))
		}
	}

	w.cut()
	w.here, w.synced, w.log, w.connected, w.backup = old.here, old.synced, old.log, wasConnected, nil
	w.restart(mirror.RolledBack, downtime{rolledBack: true})
}

// These methods move the messages, and report that to the retainedSync.

// A packet ID is also an offset, and only says whether a message is below BacklogEnds.
const replayedID, liveID = 1, 2

func (w *world) newChange(v value, id uint16) *message {
	m := &message{QoS: w.qos, Retain: true, topic: onlyTopic}
	m.PacketID = id
	w.Fill(&m.Delivery, &store.Record{Topic: onlyTopic, Payload: v.payload()})
	return m
}

// enqueue skips a message that has lost its RETAIN flag, because it changes nothing.
func (w *world) enqueue(m *message) {
	w.sync.outgoing(m)
	if m.Retain {
		w.outbox.add(m, w.clock.now)
	}
}

func (w *world) take() {
	for _, v := range w.untaken {
		w.enqueue(w.newChange(v, liveID))
	}
	w.untaken = nil
	if !w.connected {
		w.dropDisposable()
	}
}

func (w *world) dropDisposable() {
	for _, m := range w.out() {
		if m.isDisposable() {
			w.sync.lost(m)
			w.complete(m)
		}
	}
}

func (w *world) land() *message {
	for i := range w.in {
		w.in[i].afterAck = false
	}
	return w.outbox.land(0)
}

func (w *world) complete(m *message) {
	w.outbox.unqueue(m)
	w.outbox.copyBytes -= m.size
	w.sync.endChange(m)
}

func (w *world) connect() {
	w.connected, w.clock.now = true, w.clock.now.Add(time.Hour) // any pause of the probes is over
	w.sync.connected(connection{began: w.clock.now, present: true, resumed: true, noLocal: w.hides, oneBroker: true})
}

func (w *world) send() {
	m := w.outbox.queued[0]
	if !w.sync.resolveCrossing(m, nil) || w.sync.waitsForSnapshot(m) {
		return
	}
	if !m.Retain {
		w.complete(m)
		return
	}

	v, isFirst := valueIn(m.Payload), m.sentAt.IsZero()
	w.repeats = w.repeats || (m.own && isFirst && v == w.there && v != 0)
	if isFirst || m.QoS < 2 {
		w.there, w.isOurs = v, true
	}
	m.sentAt, m.sentQoS, m.resent, m.Dup = w.clock.now, m.QoS, m.Dup && m.QoS == 2, true
	w.outbox.launch(removeAt(&w.outbox.queued, 0))
}

// acknowledge may overtake the messages that the remote session has queued.
func (w *world) acknowledge() {
	m := w.land()
	w.sync.accepted(m)
	w.complete(m)
}

func (w *world) newPublish(v value) *mqtt.Publish {
	return &mqtt.Publish{Topic: []byte(onlyTopic), Payload: v.payload(), QoS: w.qos, Retain: true}
}

func (w *world) receive() {
	next := w.in[0]
	w.in = w.in[1:]
	p := w.newPublish(next.value)
	if !w.sync.incoming(p, onlyTopic) {
		return
	}

	w.repeats = w.repeats || (next.mustNotRepeat && next.value == w.here.value)
	if p.Retain {
		w.here = localValue{next.value, next.value != 0}
		// The deletion may have preceded a value that no snapshot shows, unless an outage has
		// decided their order.
		w.mayDiffer = w.mayDiffer || (next.value == 0 && w.there != 0 && !w.shows() && !w.oursWins)
	}
}

// answer is a kind of question that the link can answer with yes.
type answer byte

const (
	answerNone answer = iota
	answerCalm
	answerEnd // of a backlog, a snapshot or a probe
)

func (w *world) advance(a answer) {
	w.answers = a
	w.sync.advance()
	w.answers = answerNone
}

func (w *world) tick() {
	w.sync.tick()
	w.advance(answerNone)
}

func (w *world) recall() {
	if w.sync.recalledValues(context.Background()) == nil {
		return
	}
	if w.there != 0 {
		w.sync.handleRecalled(w.newPublish(w.there))
	}
	w.sync.handleRecalled(nil)
}

// These methods implement syncLink. A subscription is granted at once.

func (w *world) status() linkStatus          { return linkStatus{} }
func (w *world) calmAt() time.Time           { return w.lastCalm }
func (w *world) wasQuietWithoutMarker() bool { return false }
func (w *world) endProbe(string)             {}

func (w *world) subscribeAll() { w.sendRetained(true) }

// probe may cross a live change. That change then passes for the answer, and the answer repeats it.
func (w *world) probe(string) { w.sendRetained(len(w.in) == 0) }

func (w *world) sendRetained(mustNotRepeat bool) {
	if w.shows() {
		w.in = append(w.in, packet{value: w.there, mustNotRepeat: mustNotRepeat, afterAck: w.awaitsAck()})
	}
}

func (w *world) findExchange(uint16) (open, received bool) {
	return slices.ContainsFunc(w.out(), func(m *message) bool { return m.QoS == 2 && m.Dup }), false
}

func (w *world) startRecall(context.Context, []string) *recallAttempt {
	return &recallAttempt{values: make(chan *mqtt.Publish)}
}

func (w *world) wasCalm(t time.Time) bool {
	if w.answers == answerCalm {
		w.lastCalm = w.clock.now
		return true
	}
	return !w.lastCalm.Before(t)
}

func (w *world) hasDrained(time.Time) bool { return w.answers == answerEnd && len(w.in) == 0 }

func (w *world) hasSentSnapshot(t time.Time) bool { return w.hasDrained(t) && !w.awaitsAck() }

func (w *world) hasSentRetained(t time.Time, _ time.Duration) bool { return w.hasSentSnapshot(t) }

// These methods implement retainedStore.

const bridgeOrigin = 1

func (w *world) FindRetained(_, _ string) ([]store.Record, string, error) {
	if w.here.value == 0 {
		return nil, "", nil
	}
	rec := store.Record{Topic: onlyTopic, Payload: w.here.value.payload(), QoS: w.qos, Retain: true}
	if w.here.incoming {
		rec.Origin = bridgeOrigin
	}
	return []store.Record{rec}, "", nil
}

func (w *world) Retained(name string) (*store.Record, error) {
	recs, _, err := w.FindRetained(name, "")
	if len(recs) == 0 {
		return nil, err
	}
	return &recs[0], err
}

func (w *world) IsIncoming(rec *store.Record) bool       { return rec.Origin == bridgeOrigin }
func (w *world) Admit(*mqtt.Publish, string) *mqtt.Error { return nil }

func (w *world) RecoverRetained(p *mqtt.Publish, _ string) error {
	return w.RestoreRetained(&store.Message{Payload: p.Payload})
}

func (w *world) RestoreRetained(m *store.Message) error {
	w.here = localValue{valueIn(m.Payload), m.Origin == bridgeOrigin}
	return nil
}

func (w *world) ClearRetained(string) *mqtt.Error {
	w.here = localValue{}
	return nil
}

// These methods implement localSession and oldBacklog. The whole backlog fits into memory.

func (w *world) State() (session.State, bool) { return session.State{}, true }

func (w *world) Position(id uint16) store.Position                        { return store.Position{Offset: int64(id)} }
func (w *world) HasUnsentRetained(string, []store.Position) (bool, error) { return false, nil }
func (w *world) HoldsQoS0(string) bool                                    { return false }
func (w *world) Share() int                                               { return 1 << 20 }
func (w *world) Fill(d *session.Delivery, rec *store.Record) {
	d.Record, d.Length = *rec, len(rec.Payload)
}
func (w *world) Unload(*session.Delivery)               {}
func (w *world) BacklogEnds() []store.Position          { return []store.Position{w.Position(liveID)} }
func (w *world) EachImportedChange(func(*store.Record)) {}

func (w *world) EachUnseenDeletion(_ []string, visit func(*store.Record)) {
	if slices.Contains(w.replayed, 0) {
		visit(&store.Record{Position: w.Position(replayedID), Topic: onlyTopic, QoS: w.qos, Retain: true})
	}
}
