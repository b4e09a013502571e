package conformance

import (
	"fmt"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// expectDisconnect checks that the broker closes an accepted connection. In MQTT 5 it must first
// send a DISCONNECT with one of the given codes and nothing else. In older versions it must send
// nothing.
func (c *client) expectDisconnect(codes ...mqtt.ReasonCode) {
	c.r.Helper()
	got := c.ReadToEnd()
	if !c.r.isV5() {
		if len(got) != 0 {
			c.r.Errorf("read %T before the connection closed: %+v", got[0], got[0])
		}
		return
	}
	if len(got) != 1 {
		c.r.Fatalf("read %d packets before the connection closed, want 1: %+v", len(got), got)
	}
	d, ok := got[0].(*mqtt.Disconnect)
	if !ok {
		c.r.Fatalf("read %T, want DISCONNECT: %+v", got[0], got[0])
	}
	if !slices.Contains(codes, d.Code) {
		c.r.Errorf("DISCONNECT has %s, want one of %v", d.Code, codes)
	}
}

// expectEachDisconnects sends each packet on a separate accepted connection, and checks that the
// broker disconnects with the given code.
func (r *run) expectEachDisconnects(code mqtt.ReasonCode, packets ...[]byte) {
	r.Helper()
	for i, b := range packets {
		c := r.connect(fmt.Sprint("bad", i))
		c.SendBytes(b)
		c.expectDisconnect(code)
	}
}

// expectEachRefused sends each CONNECT on a separate connection, and checks that the broker closes
// it. In MQTT 5 the broker may first send a CONNACK with an error code. In older versions it must
// send nothing.
func (r *run) expectEachRefused(packets ...[]byte) {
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
