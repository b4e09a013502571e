package session

import (
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// positionProperty is the user property that an MQTT 5 client sets in CONNECT to learn the log
// position of each message that it publishes. The position is returned in the user properties of
// PUBACK and PUBREC.
const positionProperty = "rocketmqtt-place"

// asksForPositions reports whether p requests message positions. A client that has turned off
// Request Problem Information must not get user properties in acknowledgments [MQTT-3.1.2-29].
func asksForPositions(p *mqtt.Connect) bool {
	for _, u := range p.User {
		if string(u.Key) == positionProperty && string(u.Value) != "0" {
			return p.RequestProblem
		}
	}
	return false
}

// noteStoredLocked remembers the position of a message until its acknowledgment is sent. ring is
// the ring that issued token.
func (in *receiver) noteStoredLocked(ring *inflight.AckRing, token uint64, at store.Position, err error) {
	if in.positions == nil || err != nil || at.Offset < 0 { // a delayed message has no position yet
		return
	}
	if id, is := ring.PacketID(token); is {
		in.positions[id] = at
	}
}

// addPositionToAckLocked adds the position of the acknowledged message to a.
func (in *receiver) addPositionToAckLocked(a *mqtt.Ack) {
	at, known := in.positions[a.PacketID]
	if !known || (a.Type != mqtt.PUBACK && a.Type != mqtt.PUBREC) {
		return
	}
	delete(in.positions, a.PacketID)
	if in.env.opts.Locate != nil {
		a.User = in.env.opts.Locate(at)
		return
	}
	a.User = []mqtt.UserProperty{{Key: []byte("offset"), Value: strconv.AppendInt(nil, at.Offset, 10)}}
}
