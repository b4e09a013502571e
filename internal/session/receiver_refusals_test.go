package session

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// payloadDecides is a store in which the payload of a message is "fail", or the time that the
// append takes.
type payloadDecides struct{ store.Store }

func (payloadDecides) Append(m *store.Message, done store.Completion, token uint64) {
	if delay, err := time.ParseDuration(string(m.Payload)); err != nil {
		done.Appended(token, store.Position{}, store.ErrUnavailable)
	} else {
		time.AfterFunc(delay, func() { done.Appended(token, store.Position{}, nil) })
	}
}

func TestNoMessageOvertakesAnUnsentRefusal(t *testing.T) {
	for qos, answer := range map[byte]mqtt.Type{1: mqtt.PUBACK, 2: mqtt.PUBREC} {
		for delay, want := range map[string]mqtt.ReasonCode{"10ms": mqtt.Success, "2s": mqtt.UnspecifiedError} {
			synctest.Test(t, func(t *testing.T) {
				b := newBroker(t, func(b *broker) { b.wrap = func(s store.Store) store.Store { return payloadDecides{s} } })
				cl, _ := b.connect(mqtt.V5, "meter", keep)
				cl.publish("other", delay, qos, 1)
				cl.publish("t", "fail", qos, 2)
				cl.publish("t", "0s", qos, 3)
				cl.publish("t", "0s", qos, 4)
				for i, code := range []mqtt.ReasonCode{mqtt.Success, mqtt.UnspecifiedError, want, want} {
					cl.wantAck(answer, uint16(i+1), code)
				}
				cl.publish("t", "0s", qos, 5)
				cl.wantAck(answer, 5, mqtt.Success)
			})
		}
	}
}
