package conformance

import (
	"fmt"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// thrownOut says that the broker ended the accepted connection, with DISCONNECT and one of the codes in MQTT 5 and without a
// word below, and sent nothing else.
func (c *client) thrownOut(codes ...mqtt.ReasonCode) {
	c.r.Helper()
	got := c.ReadToEnd()
	if !c.r.isV5() {
		if len(got) != 0 {
			c.r.Errorf("read %T before the end: %+v", got[0], got[0])
		}
		return
	}
	if len(got) != 1 {
		c.r.Fatalf("read %d packets before the end: %+v", len(got), got)
	}
	d, ok := got[0].(*mqtt.Disconnect)
	if !ok {
		c.r.Fatalf("read %T, want DISCONNECT: %+v", got[0], got[0])
	}
	if !slices.Contains(codes, d.Code) {
		c.r.Errorf("DISCONNECT has %s, want one of %v", d.Code, codes)
	}
}

// throwsOut sends each packet over an accepted connection of its own, which must end.
func (r *run) throwsOut(code mqtt.ReasonCode, packets ...[]byte) {
	r.Helper()
	for i, b := range packets {
		c := r.connect(fmt.Sprint("bad", i))
		c.SendBytes(b)
		c.thrownOut(code)
	}
}

// turnsAway sends each CONNECT over a connection of its own, which must end: with a CONNACK that refuses in MQTT 5, if any, and
// without a byte below.
func (r *run) turnsAway(packets ...[]byte) {
	r.Helper()
	for _, b := range packets {
		c := r.dial()
		c.SendBytes(b)
		for _, p := range c.ReadToEnd() {
			if a, ok := p.(*mqtt.Connack); !ok || !r.isV5() || a.Code < mqtt.UnspecifiedError || a.SessionPresent {
				r.Errorf("% x was answered with %T: %+v", b, p, p)
			}
		}
	}
}
