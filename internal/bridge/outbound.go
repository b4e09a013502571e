package bridge

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// enqueue accepts a message from the session.
func (r *relay) enqueue(m *message) {
	var mapped bool
	m.topic, mapped = r.out.translate(m.Topic)
	m.arrived = r.now
	if m.QoS == 2 && !m.Dup { // the session may have given up an earlier message with this ID
		r.abandon(m.PacketID)
	}
	m.Retain = m.Retain && mapped
	r.retained.outgoing(m)
	switch {
	case !mapped:
		r.dropOutgoing(m, consumer.DropUnmapped, explainUnmapped(m.topic))
	case r.link.remote == nil && r.phase != consumer.Connecting && !r.keepsOffline(m),
		r.config.LocalCleanSession && m.QoS > 0 && !m.hasBegun() && r.Session.PredatesAttach(m.PacketID):
		r.dropOffline(m)
	case !r.restoreAside(m):
		r.outbox.add(m, r.now)
	}
}

// hasBegun reports whether a QoS 2 exchange may have started, in which case it must be completed.
func (m *message) hasBegun() bool { return m.QoS == 2 && (m.Dup || m.stage != stagePublishing) }

// keepsOffline reports whether a message waits for the next connection.
func (r *relay) keepsOffline(m *message) bool {
	return r.phase == consumer.Idle || m.own || m.hasBegun() || !m.asideSince.IsZero() || (m.QoS > 0 && !r.config.LocalCleanSession)
}

// dropUnkept drops the queued messages that do not wait for the next connection.
func (r *relay) dropUnkept() {
	r.outbox.queued = slices.DeleteFunc(r.outbox.queued, func(m *message) bool {
		keep := r.keepsOffline(m)
		if !keep {
			r.dropOffline(m)
		}
		return !keep
	})
}

// dropBorrowed drops the large QoS 0 messages of a bridge that has stalled. They cannot be
// unloaded, and would keep all other consumers from getting such messages.
func (r *relay) dropBorrowed() {
	for _, m := range slices.Clone(r.outbox.queued) {
		if m.IsBorrowed() && m.isDisposable() {
			r.outbox.unqueue(m)
			r.dropOffline(m)
		}
	}
}

// countOutgoing records that m is not forwarded.
func (r *relay) countOutgoing(m *message, kind consumer.Drop) {
	rec := m.Record
	rec.Retain = false // the caller decides whether its change has to be sent again
	r.CountDrop(&rec, kind)
}

func (r *relay) dropOffline(m *message) {
	r.retained.lost(m)
	r.countOutgoing(m, consumer.DropOffline)
	r.complete(m)
}

func (r *relay) dropOutgoing(m *message, kind consumer.Drop, reason string) {
	if kind == consumer.DropExpired { // the retained message outlives its record in the log
		r.retained.lost(m)
	} else {
		r.retained.refused(m)
	}
	r.countOutgoing(m, kind)
	r.LogDrop("out", m.Topic, reason)
	r.complete(m)
}

// complete ends the session's delivery of a message that is not in the outbox.
func (r *relay) complete(m *message) {
	switch {
	case m.own:
	case m.stage != stagePublishing:
		r.Session.Submit(&mqtt.Ack{Type: mqtt.PUBCOMP, PacketID: m.PacketID})
	case m.QoS == 2: // a PUBREC with an error ends the exchange in one step [MQTT-4.3.3-4]
		r.Session.Submit(&mqtt.Ack{Type: mqtt.PUBREC, PacketID: m.PacketID, Code: mqtt.ImplementationSpecific})
	case m.QoS == 1:
		r.Session.Ack(&m.Delivery)
	}
	if m.QoS == 2 {
		r.abandon(m.PacketID)
	}
	if m.echo != nil && m.echo.accepted.IsZero() {
		r.echoes.cancel(m)
	}
	if !m.asideSince.IsZero() {
		r.forgetAside(m)
	}
	if m.QoS > 0 {
		r.Session.Queue.NoteCompleted(1)
	}
	r.retained.endChange(m)
	r.free(m)
	m.recycle()
}

func (r *relay) abandon(id uint16) {
	if r.sessions.abandon(id) {
		r.link.setup.mustRelease = true
	}
}

// free stops counting the memory of a message.
func (r *relay) free(m *message) {
	r.outbox.copyBytes, m.size = r.outbox.copyBytes-m.size, 0
	r.Session.Free(&m.Delivery)
}

// unload frees the memory of a message that can be reloaded.
func (r *relay) unload(m *message) {
	r.Session.Unload(&m.Delivery)
	r.free(m)
}

// loadNext reports whether the next message is in memory. It disposes of one that has been deleted,
// and of a copy that has been replaced.
func (r *relay) loadNext(m *message) bool {
	var err error
	switch {
	case m.own && (m.Unloaded || !m.Retain):
		err = r.reloadCopy(m)
	case m.Unloaded && m.stage == stagePublishing:
		err = r.Session.Load(&m.Delivery)
	}
	switch {
	case err == nil:
		return true
	case errors.Is(err, errSuperseded):
		r.outbox.unqueue(m)
		r.complete(m)
		r.wakeAt(r.now)
	case errors.Is(err, store.ErrExpired):
		r.outbox.unqueue(m)
		r.dropOutgoing(m, consumer.DropExpired, "the store deleted the message before it was sent")
		r.wakeAt(r.now)
	case errors.Is(err, session.ErrNoMemory):
		r.wakeAt(r.now.Add(session.LoadInterval))
	}
	return false // the next tick tries again
}

// repay unloads a copy or a large message that is no longer in flight. Other consumers may be
// waiting for its memory, and so may an earlier message.
func (r *relay) repay(m *message) {
	if m.own || (m.IsBorrowed() && !m.isDisposable()) {
		r.Session.Unload(&m.Delivery)
	}
}

// repayWritten unloads the large messages that have left the output buffer, because a dead link
// takes minutes to be noticed.
func (r *relay) repayWritten() {
	for _, m := range r.outbox.flight {
		if m.IsBorrowed() && m.end <= r.link.remote.meter.written.Load() {
			r.repay(m)
		}
	}
}

var errSuperseded = errors.New("the retained message has been replaced")

// reload prepares a message that is sent out of order. It must not replace a newer retained
// message.
func (r *relay) reload(m *message) error {
	if m.own {
		return r.reloadCopy(m)
	}
	if err := r.Session.Load(&m.Delivery); err != nil {
		return err
	}
	if m.topic == "" { // only its packet ID has survived a restart
		var mapped bool
		m.topic, mapped = r.out.translate(m.Topic)
		if !mapped {
			m.topic = ""
			return errSuperseded
		}
		m.Retain = m.Record.Retain
	}
	return r.retained.reordered(m)
}

// reloadCopy reads the value of a copy again, unless it has been replaced.
func (r *relay) reloadCopy(m *message) error {
	if err := r.Session.Borrow(&m.Delivery); err != nil {
		return err
	}
	err := r.retained.refillCopy(m)
	if err != nil && !errors.Is(err, errSuperseded) {
		r.repay(m)
	}
	return err
}

// sendQueued sends the queued messages that the remote broker has room for.
func (r *relay) sendQueued() {
	c, o, s := r.link.remote, &r.outbox, &r.setbacks
	if s.refused != nil || s.overdue {
		return
	}
	needsPing := false
	for r.retryAside(); len(o.queued) > 0 && len(c.out) < batchBytes && !r.waitsForEchoes(); r.retryAside() {
		if r.now.Before(s.pausedUntil) {
			r.wakeAt(s.pausedUntil)
			break
		}
		m := o.queued[0]
		if len(r.outbox.aside.messages) > 0 && r.outbox.aside.isHopeless(m) {
			m.reason = "the previous messages to its topic have failed"
			r.keepAside(removeAt(&o.queued, 0))
			continue
		}
		if !r.retained.resolveCrossing(m, r.inbox.retained) || !r.maySend(m) || !r.loadNext(m) {
			break
		}
		r.active = r.now
		needsPing = r.sendMessage(removeAt(&o.queued, 0)) == mqtt.PINGRESP || needsPing
	}
	if needsPing || c.offset()-c.lastPing.end >= pingBytes {
		r.link.sendPing()
	}
}

// maySend reports whether m, the next message, can be sent now.
func (r *relay) maySend(m *message) bool {
	c, o := r.link.remote, &r.outbox
	first := o.firstUnaccepted()
	if (first != nil && (o.aside.isSentAlone(first) || o.aside.isSentAlone(m))) || r.retained.waitsForSnapshot(m) {
		return false
	}
	if w := r.setbacks.window; (w > 0 && m.QoS > 0 && o.countUnaccepted() >= w) || r.link.waitsForSweep(m) {
		return false
	}
	// With a full window of QoS 2 messages, mosquitto discards QoS 1 messages too.
	if m.QoS > 0 && (o.inFlight[1]+o.inFlight[2] >= c.window || o.inFlight[2] >= c.windowQoS2) { // [MQTT-3.3.4-7]
		return false
	}
	if m.QoS > 0 && !m.own && r.link.isIDBusy(m.PacketID) {
		return false
	}
	at, ok := r.pacer.take(r.now)
	if !ok {
		r.wakeAt(at)
	}
	return ok
}

// sendMessage sends m, or continues its exchange. It returns the response that m now awaits.
func (r *relay) sendMessage(m *message) mqtt.Type {
	if m.QoS == 2 && r.sessions.isAt(m.PacketID, exchangeReceived) { // [MQTT-4.4.0-1]
		m.sentQoS = 2
		r.outbox.launch(m)
		r.continueExchange(m)
		return m.awaits
	}
	// Another session has the message. It may never get the PUBREL, and mosquitto and NATS publish
	// a message only then, so this session gets a copy.
	if m.stage != stagePublishing && !r.prepareCopy(m) {
		return 0
	}
	p, ok := r.encode(m)
	if !ok {
		return 0
	}
	if m.echo == nil && r.link.setup.isEchoable(m.topic) {
		// A resent message expects no second echo. That may let a duplicate through, whereas an
		// echo that never comes could cancel another client's message.
		m.echo = r.echoes.expect(m.topic, m.Payload)
	}
	m.sentAt, m.sentQoS, m.resent = r.now, p.QoS, p.Dup
	// A ping confirms a retained QoS 0 message, so that the change is repeated if it was lost.
	if p.QoS == 0 && m.change == "" {
		r.accept(m)
		r.complete(m)
		return 0
	}
	m.Dup = true
	if p.QoS == 2 {
		r.sessions.current.outgoing[m.PacketID] = exchangePublished
	}
	r.await(m, [...]mqtt.Type{mqtt.PINGRESP, mqtt.PUBACK, mqtt.PUBREC}[p.QoS])
	r.outbox.launch(m)
	return m.awaits
}

// prepareCopy reports whether m can be sent to a second session now. Otherwise it disposes of m.
func (r *relay) prepareCopy(m *message) bool {
	err := r.reload(m)
	switch {
	case errors.Is(err, errSuperseded) || errors.Is(err, store.ErrExpired):
		r.complete(m)
	case errors.Is(err, session.ErrNoMemory):
		r.outbox.putBack(m)
		r.setbacks.pausedUntil = r.now.Add(session.LoadInterval)
	case err != nil:
		r.setAside(m, signalCode, fmt.Errorf("read the message from the store: %w", err))
	}
	return err == nil
}

// encode appends the PUBLISH for m to the output, or disposes of m.
func (r *relay) encode(m *message) (p mqtt.Outgoing, ok bool) {
	c := r.link.remote
	if m.IsExpired(r.now) && !m.hasBegun() { // [MQTT-4.3.3-7]
		r.retained.lost(m) // it has still replaced an older value
		r.countOutgoing(m, consumer.DropExpired)
		r.complete(m)
		return p, false
	}
	p = mqtt.Outgoing{
		Version: c.version, Topic: m.topic, PayloadLen: len(m.Payload), Forward: m.Forward, PacketID: m.PacketID,
		QoS: min(m.QoS, c.maxQoS), Retain: m.Retain && c.retain,
	}
	if m.Queued && m.QoS == 1 && r.out.qosOf(m.Topic) == 0 { // only the local delivery has QoS 1
		p.QoS = 0
	}
	p.HasMessageExpiry = !m.Deadline.IsZero()
	if p.HasMessageExpiry { // [MQTT-3.3.2-6]
		p.MessageExpiry = uint32(max((m.Deadline.Sub(r.now)+time.Second-time.Millisecond)/time.Second, 1))
	}
	p.Dup = m.Dup && p.QoS > 0 && !m.own // [MQTT-3.3.1-2]
	if m.own && p.QoS > 0 {
		m.PacketID = r.link.newRequest(requestMessage, m.topic)
		p.PacketID = m.PacketID
	}
	if size := p.Size(); size > min(c.maxPacket, cmp.Or(r.config.MaxPacket, size)) { // [MQTT-3.2.2-15]
		r.releaseOwnID(m)
		r.handleTooLarge(m, size)
		return p, false
	}
	c.out = append(p.AppendHeader(c.out), m.Payload...)
	return p, true
}

// handleTooLarge disposes of a message whose packet exceeds a limit. The remote broker may raise
// its limit, so the message waits if it can, unless the operator has asked for the drop.
func (r *relay) handleTooLarge(m *message, size int) {
	if limit := r.config.MaxPacket; limit > 0 && size > limit {
		r.dropOutgoing(m, consumer.DropTooLarge, fmt.Sprintf("the packet exceeds the limit of %d bytes", limit))
		return
	}

	err := fmt.Errorf("the packet exceeds the remote broker's limit of %d bytes", r.link.remote.maxPacket)
	switch a := &r.outbox.aside; {
	case m.isDisposable():
		r.dropOutgoing(m, consumer.DropTooLarge, err.Error())
	case m == a.trying || a.canHold(m):
		r.setAside(m, signalLimit, err)
	default: // it stalls the bridge, like any failing message for which there is no room
		r.NoteSetback(m.Topic, err)
		r.repay(m)
		r.outbox.putBack(m)
		r.setbacks.pausedUntil = r.now.Add(codeRetryInterval)
	}
}

func (r *relay) releaseOwnID(m *message) {
	if m.own {
		delete(r.link.setup.requests, m.PacketID)
		m.PacketID = 0
	}
}

// await notes that the packet at the end of the output belongs to m, and needs a response.
func (r *relay) await(m *message, response mqtt.Type) {
	m.awaits, m.end, m.sentAt, m.reached = response, r.link.remote.offset(), r.now, time.Time{}
}

// accept notes that the remote broker has taken m.
func (r *relay) accept(m *message) {
	if m.stage == stagePublishing {
		r.Counters.Sent.Add(1)
	}
	r.pacer.accepted(m.sentAt)
	if m.sentQoS < 2 {
		r.echoes.accepted(m, r.now)
	}
	r.retained.accepted(m)
	if m.QoS > 0 || m.change != "" { // nothing is known about other messages
		r.setbacks.noteAccepted(r.config.MaxInflight)
		r.outbox.aside.noteAccepted(m, r.now)
		r.noteProgress()
	} else if len(r.outbox.flight) == 0 {
		r.noteProgress()
	}
	if !m.asideSince.IsZero() {
		r.forgetAside(m)
	}
	m.failures, m.strikes = 0, 0
}

// noteArrived notes that the output up to end has reached the remote broker.
func (r *relay) noteArrived(end int64) {
	o := &r.outbox
	for i := 0; i < len(o.flight); i++ {
		switch m := o.flight[i]; {
		case m.end > end:
		case m.awaits == mqtt.PINGRESP:
			r.accept(o.land(i))
			r.complete(m)
			i--
		case m.reached.IsZero():
			m.reached = r.now
		}
	}
}

// handleAck handles a PUBACK, PUBREC or PUBCOMP for a message.
func (r *relay) handleAck(a *mqtt.Ack) {
	c, o := r.link.remote, &r.outbox
	i := o.find(a.PacketID)
	if i < 0 || o.flight[i].awaits != a.Type { // a repeated or misplaced acknowledgment
		return
	}
	m := o.flight[i]
	r.releaseOwnID(m)
	c.acknowledged[a.Type], c.arrived, c.lastAck = max(c.acknowledged[a.Type], m.end), max(c.arrived, m.end), r.now
	if !m.reached.IsZero() {
		r.setbacks.slowestAck = max(r.setbacks.slowestAck, r.now.Sub(m.reached))
	}
	switch {
	case a.Type == mqtt.PUBCOMP:
		delete(r.sessions.current.outgoing, m.PacketID)
		r.echoes.accepted(m, r.now) // the message may not have been published until now
		r.noteProgress()
		r.complete(o.land(i))
	// EMQX answers a duplicate with Packet Identifier in use.
	case a.Code >= mqtt.UnspecifiedError && (a.Code != mqtt.PacketIDInUse || !m.resent || a.Type != mqtt.PUBREC):
		r.handleRefusal(o.land(i), a)
	case a.Type == mqtt.PUBACK:
		r.accept(o.land(i))
		r.complete(m)
	default:
		r.accept(m)
		r.continueExchange(m)
	}
}

// continueExchange moves a QoS 2 message on that the remote broker has received. PUBREL waits until
// the session has recorded that, so that the message is not sent again after a crash.
func (r *relay) continueExchange(m *message) {
	r.sessions.current.outgoing[m.PacketID], m.awaits = exchangeReceived, 0
	switch m.stage {
	case stagePublishing:
		m.stage = stageReceived
		r.Session.Submit(&mqtt.Ack{Type: mqtt.PUBREC, PacketID: m.PacketID})
	case stageReleased:
		r.link.send(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: m.PacketID})
		r.await(m, mqtt.PUBCOMP)
	}
}

// release handles a PUBREL from the session. After a restart, its message is not in the outbox.
func (r *relay) release(id uint16) {
	o := &r.outbox
	matches := func(m *message) bool { return m.PacketID == id && m.QoS == 2 }
	sent := firstOf(o.flight, matches)
	m := sent
	if m == nil {
		m = cmp.Or(firstOf(o.queued, matches), firstOf(r.outbox.aside.messages, matches))
	}
	if m == nil {
		m = &message{Delivery: session.Delivery{PacketID: id, Unloaded: true}, QoS: 2}
		o.add(m, r.now)
		// The remote broker may not have published it yet, and would then show an older value.
		if len(r.in) > 0 && r.reload(m) == nil && m.Retain {
			r.retained.beginChange(m)
		}
		r.unload(m)
	}
	m.stage = stageReleased
	if sent != nil && m.awaits == 0 {
		r.continueExchange(m)
	}
}

// requeue takes back the messages in flight. A QoS 0 message is not sent again, but its topic is
// marked as changed. If the message keep is such a message, it stays queued until dropUnkept.
func (r *relay) requeue(keep *message) {
	o := &r.outbox
	for len(o.flight) > 0 {
		m := o.land(0)
		r.releaseOwnID(m)
		if !m.isDisposable() || m == keep {
			o.queued = append(o.queued, m)
			continue
		}
		r.Counters.Sent.Add(1)
		r.echoes.accepted(m, r.now)
		r.retained.lost(m)
		r.complete(m)
	}
	for _, m := range o.queued {
		r.repay(m)
	}
	slices.SortFunc(o.queued, func(a, b *message) int { return cmp.Compare(a.number, b.number) })
}
