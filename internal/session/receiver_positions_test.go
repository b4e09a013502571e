package session

import (
	"strconv"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// asking adds the user property that requests message positions.
func asking(p *mqtt.Connect) {
	p.RequestProblem = true
	p.User = []mqtt.UserProperty{{Key: []byte(positionProperty), Value: []byte("1")}}
}

// A client that requests positions gets them in PUBACK and PUBREC, and each position identifies the
// published message. Other clients get none, and neither do clients that turn off Request Problem
// Information.
func TestMessagePositionInAck(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*mqtt.Connect)
		want   bool
	}{
		"asks":                   {asking, true},
		"does not ask":           {func(p *mqtt.Connect) { p.RequestProblem = true }, false},
		"no problem information": {func(p *mqtt.Connect) { asking(p); p.RequestProblem = false }, false},
		"asks with 0":            {func(p *mqtt.Connect) { asking(p); p.User[0].Value = []byte("0") }, false},
		"persistent session":     {func(p *mqtt.Connect) { asking(p); keep(p) }, true},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t)
			pub, _ := b.connect(mqtt.V5, "pub "+name, c.change)
			pub.send("a", "takes the first offset", 1)
			for qos, answer := range map[byte]mqtt.Type{1: mqtt.PUBACK, 2: mqtt.PUBREC} {
				at := b.end("a")
				pub.publish("a", name, qos, uint16(qos))
				ack := mqtt.Ack{Type: answer}
				pub.next(answer, &ack)
				if ack.Code != mqtt.Success || len(ack.User) > 0 != c.want {
					t.Fatalf("QoS %d: %+v", qos, ack)
				}
				if !c.want {
					continue
				}
				offset, err := strconv.ParseInt(string(ack.User[0].Value), 10, 64)
				if err != nil || string(ack.User[0].Key) != "offset" {
					t.Fatalf("QoS %d: %q", qos, ack.User)
				}
				if rec, err := b.m.opts.Store.Get(store.Position{Queue: at.Queue, Offset: offset}); err != nil ||
					string(rec.Payload) != name {
					t.Errorf("QoS %d: offset %d holds %q, %v", qos, offset, rec.Payload, err)
				}
			}
			if n := len(pub.c.in.positions); n > 0 {
				t.Errorf("%d positions were not released", n)
			}
		})
	}
}
