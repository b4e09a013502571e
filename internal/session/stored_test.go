package session

import (
	"strconv"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// asking connects with the property that asks for places.
func asking(p *mqtt.Connect) {
	p.RequestProblem = true
	p.User = []mqtt.UserProperty{{Key: []byte(placeProperty), Value: []byte("1")}}
}

// Who asks is told where its message is, at QoS 1 and 2, and can find it there; who does not, or takes no such properties, is not.
func TestPlaceOfMessage(t *testing.T) {
	b := newBroker(t)
	for name, c := range map[string]struct {
		change func(*mqtt.Connect)
		told   bool
	}{
		"asks":            {asking, true},
		"does not":        {func(p *mqtt.Connect) { p.RequestProblem = true }, false},
		"takes none":      {func(p *mqtt.Connect) { asking(p); p.RequestProblem = false }, false},
		"asks with 0":     {func(p *mqtt.Connect) { asking(p); p.User[0].Value = []byte("0") }, false},
		"keeps a session": {func(p *mqtt.Connect) { asking(p); keep(p) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			pub, _ := b.connect(mqtt.V5, "pub "+name, c.change)
			for qos, answer := range map[byte]mqtt.Type{1: mqtt.PUBACK, 2: mqtt.PUBREC} {
				at := b.end("a")
				pub.publish("a", name, qos, uint16(qos))
				ack := mqtt.Ack{Type: answer}
				pub.next(answer, &ack)
				if ack.Code != mqtt.Success || len(ack.User) > 0 != c.told {
					t.Fatalf("QoS %d: %+v", qos, ack)
				}
				if !c.told {
					continue
				}
				offset, err := strconv.ParseInt(string(ack.User[0].Value), 10, 64)
				if err != nil || string(ack.User[0].Key) != "offset" {
					t.Fatalf("QoS %d: %q", qos, ack.User)
				}
				if rec, err := b.m.opts.Store.Get(store.Position{Queue: at.Queue, Offset: offset}); err != nil || string(rec.Payload) != name {
					t.Errorf("QoS %d: at offset %d is %q, %v", qos, offset, rec.Payload, err)
				}
			}
			if n := len(pub.c.in.stored); n > 0 {
				t.Errorf("%d places are kept", n)
			}
		})
	}
}
