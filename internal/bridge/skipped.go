package bridge

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// In MQTT 3, rocketmqtt with lenientMqtt never answers a message that is too large for it. The
// timeouts in setback.go would find that out, but they grow to many seconds, in which no other
// message passes. The relay therefore asks (see topic.Skipped). The answer only ends the wait: the
// message is set aside like any other, and arrives once the remote limit has been raised.

// askIfSkipped is called for a message that has arrived, but has not been answered. A broker that
// is not known to be rocketmqtt is asked only about a message that has failed before.
func (r *relay) askIfSkipped(m *message) {
	c := r.link.remote
	maySkip := c.version < mqtt.V5 && m.awaits != mqtt.PUBCOMP && len(m.topic)+m.Length > topic.NeverSkipped
	mayAsk := c.isRocketmqtt || (m.failures > 0 && r.config.AttemptUnsubscribe)
	if !maySkip || !mayAsk || c.skipQuery > m.end || r.link.setup.awaits(requestSkipped) {
		return
	}
	if due := m.reached.Add(shortAckTimeout); r.now.Before(due) {
		r.wakeAt(due)
		return
	}
	c.send(&mqtt.Unsubscribe{PacketID: r.link.newRequest(requestSkipped, topic.Skipped), Filters: [][]byte{[]byte(topic.Skipped)}})
	c.skipQuery = c.offset()
}

// receiveSkipped reports whether p answers askIfSkipped, and marks the messages that it lists.
func (r *relay) receiveSkipped(p *mqtt.Publish) bool {
	if !r.link.setup.awaits(requestSkipped) || p.QoS > 0 || string(p.Topic) != topic.Skipped {
		return false
	}
	for _, id := range topic.ParseSkipped(p.Payload) {
		if i := r.outbox.find(id); i >= 0 {
			r.outbox.flight[i].skipped = true
		}
	}
	return true
}
