package bridge

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// reply identifies an acknowledgment that the remote broker is waiting for.
type reply struct {
	kind mqtt.Type
	id   uint16
}

// inbox tracks the incoming messages. The number of packet IDs limits its size.
type inbox struct {
	order []reply        // in the order in which they have to be sent [MQTT-4.6.0-2]
	ready map[reply]bool // for each reply in order, whether it can be sent
	// the local topics of the retained messages that the session has yet to store, by packet ID
	retained map[uint16]string
	// why the store refused a message on this connection; later messages must not overtake it
	refusal   error
	refusedAt time.Time

	publish mqtt.Publish // reused
}

func (in *inbox) add(key reply, ready bool) { in.order, in.ready[key] = append(in.order, key), ready }

func (r *relay) handleBatch(b batch) {
	c := r.link.remote
	for i := 0; i < len(b.frames) && r.link.remote == c; i++ {
		if err := r.handleFrame(&b.frames[i]); err != nil {
			r.lose(fmt.Errorf("invalid %s from the remote broker: %w", b.frames[i].Type, err), false)
		}
	}
	switch {
	case b.err == nil || r.link.remote != c:
	case isClose(b.err):
		r.lose(errClosed, true)
	default:
		r.lose(b.err, false)
	}
}

func (r *relay) handleFrame(f *frame) error {
	v := r.link.remote.version
	if f.Type == mqtt.PINGRESP {
		r.handlePong()
		return nil
	}
	r.active = r.now
	switch f.Type {
	case mqtt.PUBLISH:
		return r.handlePublish(f)
	case mqtt.PUBACK, mqtt.PUBREC, mqtt.PUBREL, mqtt.PUBCOMP:
		a := mqtt.Ack{Type: f.Type}
		switch err := a.Decode(v, f.Flags, f.body); {
		case err != nil:
			return err
		case a.Type == mqtt.PUBREL:
			r.link.remote.activity++
			r.releaseIncoming(a.PacketID)
		case !r.link.handleRequestAck(&a):
			r.handleAck(&a)
		}
	case mqtt.SUBACK, mqtt.UNSUBACK:
		a := mqtt.Suback{Type: f.Type}
		if err := a.Decode(v, f.Flags, f.body); err != nil {
			return err
		}
		r.handleSuback(&a)
	case mqtt.DISCONNECT:
		var d mqtt.Disconnect
		if err := d.Decode(v, f.Flags, f.body); err != nil {
			return err
		}
		r.lose(&client.Refusal{What: errClosed.Error(), Code: d.Code, Reason: d.Reason},
			d.Code != mqtt.SessionTakenOver && d.Code != mqtt.ServerShuttingDown && d.Code != mqtt.KeepAliveTimeout)
	default:
		return errors.New("the packet is not allowed here")
	}
	return nil
}

func (r *relay) handlePublish(f *frame) error {
	p, v := &r.inbox.publish, r.link.remote.version
	if f.truncated {
		v = mqtt.V311 // the properties were skipped
	}
	if err := p.Decode(v, f.Flags, f.body); err != nil {
		return err
	}
	if p.TopicAlias != 0 { // [MQTT-3.1.2-27]
		return errors.New("the bridge does not accept topic aliases")
	}
	if r.link.remote.marker.receive(p) {
		return nil
	}
	key := reply{mqtt.PUBACK, p.PacketID}
	if p.QoS == 2 {
		key.kind = mqtt.PUBREC
	}
	if p.QoS == 0 {
		r.forward(p, f.truncated)
		return nil
	}
	r.link.remote.activity++
	// A full disk accepts a deletion, which would overtake a refused value and not be repeated.
	if p.QoS == 2 && p.Retain && len(p.Payload) == 0 {
		if name, mapped := r.in.translate(string(p.Topic)); mapped {
			r.awaitChanges(name, maps.Keys(r.inbox.retained))
		}
	}
	switch _, repeated := r.inbox.ready[key]; {
	case repeated || r.draining || r.inbox.refusal != nil:
		// it stays unacknowledged, so the remote broker keeps it
	case p.QoS == 1:
		r.receive(key, p, f.truncated)
	default:
		r.receiveOnce(key, p, f.truncated)
	}
	return nil
}

// receive forwards a message that needs the given reply. It returns false if the reply is ready at
// once, because the session does not get the message.
func (r *relay) receive(key reply, p *mqtt.Publish, truncated bool) bool {
	forwarded := r.forward(p, truncated)
	r.inbox.add(key, !forwarded)
	return forwarded
}

// receiveOnce is receive for a QoS 2 message, which may be a duplicate.
func (r *relay) receiveOnce(key reply, p *mqtt.Publish, truncated bool) {
	s, sum := r.sessions.current, sumOf(string(p.Topic), p.Payload)
	if r.sessions.isDuplicate(key.id, sum, p.Dup) {
		r.inbox.add(key, true)
		return
	}
	if s.incoming[key.id].local && !r.releaseLocally(key.id) { // from a session that was lost
		return
	}
	if r.sessions.release(key.id) {
		r.save(false)
	}
	s.incoming[key.id] = unreleased{sum: sum, local: r.receive(key, p, truncated)}
}

// releaseLocally makes the session forget packet IDs. If that fails, it ends the relay.
func (r *relay) releaseLocally(ids ...uint16) bool {
	err := r.Session.Release(ids)
	if err != nil {
		r.Session.Stop(err)
	}
	return err == nil
}

// forward passes a message to the session. It returns false if it drops or ignores the message.
func (r *relay) forward(p *mqtt.Publish, truncated bool) bool {
	source := string(p.Topic)
	name, mapped := r.in.translate(source)
	switch {
	case truncated:
		if p.Retain && mapped {
			r.clearStale(name, false)
		}
		r.dropIncoming(consumer.DropTooLarge, source, "the packet exceeds maxPacketSizeInByte")
		return false
	case r.isEcho(source, p.Payload):
		r.Counters.Echoes.Add(1)
		return false
	case !mapped:
		r.dropIncoming(consumer.DropUnmapped, source, explainUnmapped(name))
		return false
	}
	// On RocketMQ, a QoS 2 change takes two writes, so one with a lower QoS would overtake it.
	if p.Retain && p.QoS < 2 {
		r.awaitChanges(name, maps.Keys(r.sessions.current.incoming))
	}
	if p.Retain && !r.retained.incoming(p, name) {
		return false
	}
	if fault := r.Session.Admit(p, name); fault != nil {
		if p.Retain {
			r.clearStale(name, true)
		}
		r.dropIncoming(consumer.DropRefused, source, fault.Reason)
		return false
	}
	if p.Retain && p.QoS > 0 {
		r.inbox.retained[p.PacketID] = name
	}
	p.Topic, p.SubscriptionIDs = []byte(name), p.SubscriptionIDs[:0]
	r.Session.Submit(p)
	if p.QoS == 0 {
		r.Counters.Received.Add(1)
	}
	return true
}

// clearStale is called for an incoming retained message that is dropped; see retainedSync.dropped.
func (r *relay) clearStale(name string, wins bool) {
	r.awaitChanges(name, maps.Keys(r.inbox.retained))
	r.retained.dropped(name, wins)
}

// awaitChanges waits until the store has accepted or refused each of the given incoming packets
// that changes the retained message of a topic.
func (r *relay) awaitChanges(name string, ids iter.Seq[uint16]) {
	for id := range ids {
		for r.inbox.retained[id] == name {
			select {
			case <-r.Session.Ready():
				r.takeLocal()
			case <-r.Session.Ended():
				return
			}
		}
	}
}

// releaseIncoming passes a PUBREL to the session.
func (r *relay) releaseIncoming(id uint16) {
	key := reply{mqtt.PUBCOMP, id}
	if _, repeated := r.inbox.ready[key]; repeated {
		return
	}
	local := r.sessions.current.incoming[id].local
	r.inbox.add(key, !local)
	if local {
		r.Session.Submit(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: id})
	} else if r.sessions.release(id) {
		r.saveNow = true
	}
}

// stored handles a PUBACK, PUBREC or PUBCOMP from the session.
func (r *relay) stored(a *mqtt.Ack) {
	in := &r.inbox
	failed := a.Code >= mqtt.UnspecifiedError
	if name, found := in.retained[a.PacketID]; found && a.Type != mqtt.PUBCOMP {
		delete(in.retained, a.PacketID)
		if failed {
			r.retained.notStored(name)
		}
	}
	if (a.Type == mqtt.PUBCOMP || (a.Type == mqtt.PUBREC && failed)) && r.sessions.release(a.PacketID) {
		r.saveNow = true
	}
	switch {
	case a.Type == mqtt.PUBCOMP:
	case !failed:
		r.Counters.Received.Add(1)
	case a.Code == mqtt.TopicNameInvalid:
		r.dropIncoming(consumer.DropRefused, "", "the store cannot hold the message because of its topic or size")
	default:
		if in.refusal == nil && r.link.remote != nil && r.link.setup.step != stepSettling {
			// The connection stays open for a while, because sending the backlog may free up space.
			in.refusal, in.refusedAt = &client.Refusal{What: "failed to store an incoming message", Code: a.Code}, r.now
			r.Update(func(c *consumer.Condition) { c.Blocked = true })
		}
	}
	in.ready[reply{a.Type, a.PacketID}] = true
}

// isTimeToRetryIncoming reports whether to end a connection on which the store has refused a
// message. On a slow link, the backlog that fills the disk first needs time to move.
func (r *relay) isTimeToRetryIncoming() bool {
	in := &r.inbox
	return in.refusal != nil && r.now.Sub(in.refusedAt) >= r.config.ReconnectMax &&
		(len(r.outbox.flight) == 0 || r.link.remote.lastAck.After(in.refusedAt))
}

// dropIncoming counts and logs a message from the remote broker that is not published.
func (r *relay) dropIncoming(kind consumer.Drop, name, reason string) {
	r.Counters.Dropped[kind].Add(1)
	r.Session.DropIncoming(name)
	r.LogDrop("in", name, reason)
}

// flushReplies sends the acknowledgments that are ready. It discards those that belong to an
// earlier connection or follow a refused message.
func (r *relay) flushReplies() {
	in := &r.inbox
	for len(in.order) > 0 && in.ready[in.order[0]] {
		key := in.order[0]
		in.order = in.order[1:]
		delete(in.ready, key)
		if r.link.remote != nil && r.link.setup.step != stepSettling && in.refusal == nil {
			a := mqtt.Ack{Type: key.kind, PacketID: key.id}
			r.link.remote.out = a.Append(r.link.remote.out, r.link.remote.version)
		}
	}
}
