package session

import (
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/invariant"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/trace"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// publishWriter encodes the PUBLISH packets for a client, and assigns its topic aliases. link.mu
// guards it.
type publishWriter struct {
	*link
	maxAliases int
	aliases    map[string]uint16 // the assigned topic aliases, by topic
	count      int64             // PUBLISH packets sent on this connection
}

// allowAliases sets the number of topic aliases to assign. It is called while CONNECT is handled.
func (w *publishWriter) allowAliases(n int) { w.maxAliases = n }

// fits reports whether the message is within the client's Maximum Packet Size, and drops it if not
// [MQTT-3.1.2-25].
func (w *publishWriter) fits(rec *store.Record, d *delivery) bool {
	if w.clientMaxPacket == 0 || w.checkSize(rec, d) {
		return true
	}
	w.drop(rec, drop.TooLarge)
	return false
}

// checkSize reports whether the message is within the client's Maximum Packet Size, which must not
// be 0. It logs a message that is not.
func (w *publishWriter) checkSize(rec *store.Record, d *delivery) bool {
	o := w.header(rec, d, 1)
	if w.rewritesProperties(rec, d) {
		defer w.env.properties.put(w.rewriteProperties(&o, rec, d))
	}
	if int64(o.Size()) <= int64(w.clientMaxPacket) {
		return true
	}
	w.report(msgNotSent, &mqtt.Error{
		Reason:    "the message exceeds the client's Maximum Packet Size",
		LogFields: []any{"topic", strings.Clone(rec.Topic), "size", o.Size(), "limit", w.clientMaxPacket},
	})
	return false
}

// write queues a message on the connection.
func (w *publishWriter) write(rec *store.Record, d *delivery, id uint16) {
	if invariant.Enabled {
		w.checkWriteLocked(rec, d, id)
	}
	batch := w.joinOutputLocked(mqtt.PUBLISH, d.qos, len(rec.Payload))
	if batch == nil {
		w.env.stats.Out.publish(d.qos, 1, len(rec.Payload))
	}
	if c := w.consumer(); c != nil {
		c.inbox.deliver(rec, d, id)
	} else {
		w.sendPacket(rec, d, id, batch)
	}
	w.count++
	if w.env.opts.Tracer.Enabled() {
		w.traceDeliveryLocked(rec, d.qos, trace.Sent, "")
	}
}

// sendPacket encodes a PUBLISH packet into the batch, or queues it if the batch is nil.
func (w *publishWriter) sendPacket(rec *store.Record, d *delivery, id uint16, batch *outputBatch) {
	o := w.header(rec, d, id)
	if w.rewritesProperties(rec, d) {
		defer w.env.properties.put(w.rewriteProperties(&o, rec, d))
	}
	w.alias(&o)
	if batch != nil {
		batch.buf = append(o.AppendHeader(batch.buf), rec.Payload...)
		return
	}
	b := o.AppendHeader(w.scratch[:0])
	w.keepScratch(b)
	w.conn.SendPublish(b, rec.Payload)
}

func (w *publishWriter) header(rec *store.Record, d *delivery, id uint16) mqtt.Outgoing {
	o := mqtt.Outgoing{
		Version:         w.version,
		Dup:             d.dup,
		QoS:             d.qos,
		Retain:          d.retain,
		Topic:           rec.Topic,
		PacketID:        id,
		Forward:         rec.Forward,
		SubscriptionIDs: d.ids,
		PayloadLen:      len(rec.Payload),
	}
	if rec.ShownAs != nil {
		o.Topic = *rec.ShownAs
	}
	if rec.Expires != 0 { // the remaining time, rounded up to seconds [MQTT-3.3.2-6]
		o.HasMessageExpiry = true
		o.MessageExpiry = uint32((max(0, rec.Expires-w.env.now()) + 999) / 1000)
	}
	return o
}

// maxAliasedTopic limits the memory that a publisher can make the aliases of each subscriber take.
const maxAliasedTopic = 1 << 10

// alias replaces the topic with a topic alias if possible. Aliases go to the first topics that are
// sent to the client, and are never reassigned during the connection.
func (w *publishWriter) alias(o *mqtt.Outgoing) {
	if w.maxAliases == 0 || len(o.Topic) > maxAliasedTopic {
		return
	}
	aliased := *o
	alias, known := w.aliases[o.Topic]
	switch {
	case known:
		aliased.TopicAlias, aliased.Topic = alias, ""
	case len(w.aliases) < w.maxAliases:
		aliased.TopicAlias = uint16(len(w.aliases) + 1)
	default:
		return
	}
	// the alias takes 3 bytes, which checkSize has not counted [MQTT-3.1.2-24]
	if w.clientMaxPacket != 0 && int64(aliased.Size()) > int64(w.clientMaxPacket) {
		return
	}
	if !known {
		if w.aliases == nil {
			w.aliases = map[string]uint16{}
		}
		// clone the topic, because it shares memory with the payload
		w.aliases[strings.Clone(o.Topic)] = aliased.TopicAlias
	}
	*o = aliased
}
