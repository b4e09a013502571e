package conformance

import (
	"net"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
)

// startListener starts a broker whose named listener has the given setting, and returns the address
// of that listener.
func (r *run) startListener(setting string) string {
	r.Helper()
	port := porttest.Port(r)
	r.open.StartSibling(r, "listener.strict.port="+port, "listener.strict."+setting)
	return net.JoinHostPort("127.0.0.1", port)
}

// expectRefusal checks that the broker answers p only with a CONNACK that has the given code, and
// then closes the connection.
func (r *run) expectRefusal(addr string, p *mqtt.Connect, code mqtt.ReasonCode) {
	r.Helper()
	c := mqtttest.Dial(r, addr, r.v)
	c.MustSend(p)
	if a := mqtttest.Expect[mqtt.Connack](c); a.Code != code {
		r.Fatalf("CONNACK has %s, want %s", a.Code, code)
	}
	if rest := c.ReadToEnd(); len(rest) != 0 {
		r.Errorf("read %+v after the refusal", rest)
	}
}

func clientIDNotValid(r *run) {
	addr := r.startListener("allowEmptyClientId=false")
	r.expectRefusal(addr, r.hello("", noClientID), mqtt.ClientIDNotValid)
	mqtttest.Connect(r, addr, r.hello("")).Disconnect()
}

// A listener announces its Maximum QoS and refuses a will above it, but accepts any subscription.
func limitedQoS(r *run) {
	addr := r.startListener("maxQos=1")
	p := r.hello("")
	p.HasWill, p.Will.Topic, p.Will.QoS = true, []byte(r.topic), 2
	r.expectRefusal(addr, p, mqtt.QoSNotSupported)

	p.Will.QoS = 1
	c := mqtttest.Dial(r, addr, r.v)
	if a := c.Handshake(p); a.MaximumQoS == nil || *a.MaximumQoS != 1 {
		r.Errorf("CONNACK does not announce Maximum QoS 1: %+v", a)
	}
	if codes := c.TrySubscribe(2, r.topic); codes[0] != 1 {
		r.Errorf("SUBACK has %v, want QoS 1", codes)
	}
	c.Disconnect()
}
