package session

import (
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A client of MQTT 5 that connects with the user property rocketmqtt-place is told where each message is stored that it publishes: in user properties of PUBACK and PUBREC.
const placeProperty = "rocketmqtt-place"

// asksForPlaces reports whether p does. A client that does not want problem information gets no user properties in these packets [MQTT-3.1.2-29].
func asksForPlaces(p *mqtt.Connect) bool {
	for _, u := range p.User {
		if string(u.Key) == placeProperty && string(u.Value) != "0" {
			return p.RequestProblem
		}
	}
	return false
}

// noteStoredLocked keeps where a message is until it is acknowledged; owed is the ring that token is of.
func (in *receiver) noteStoredLocked(owed *inflight.Ring, token uint64, at store.Position, err error) {
	if in.stored == nil || err != nil {
		return
	}
	if id, is := owed.PacketID(token); is {
		in.stored[id] = at
	}
}

// addPlaceToAckLocked writes it into the acknowledgement.
func (in *receiver) addPlaceToAckLocked(a *mqtt.Ack) {
	at, known := in.stored[a.PacketID]
	if !known || a.Type != mqtt.PUBACK && a.Type != mqtt.PUBREC {
		return
	}
	delete(in.stored, a.PacketID)
	if in.env.opts.Locate != nil {
		a.User = in.env.opts.Locate(at)
		return
	}
	a.User = []mqtt.UserProperty{{Key: []byte("offset"), Value: strconv.AppendInt(nil, at.Offset, 10)}}
}
