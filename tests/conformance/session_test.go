package conformance

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func sessionTests() []test {
	return []test{
		{"3.1.2-4 3.2.2-2", "3.1.2-5 3.1.2-23 3.2.2-3", sessionResumed},
		{"3.1.2-4 3.2.2-3", "3.1.2-6 3.2.2-3", newSession},
		{"3.1.2-6 3.1.4-3 3.2.2-1", "3.1.2-4 3.1.4-4 3.2.2-2", cleanSession},
		{"3.1.2-6", "", cleanSessionEnds},
		{"3.1.2-5 4.1.0-1 4.5.0-1", "4.5.0-1", messagesAreKept},
		{"4.1.0-2", "4.1.0-1", sessionLastsWithConnection},
		{"", "4.1.0-2", sessionExpires},
	}
}

func sessionResumed(r *run) {
	c := r.connect("", mqtttest.Persistent)
	c.Subscribe(r.topic, 1)
	c.Disconnect()
	c, a := r.connack("", mqtttest.Persistent)
	if !a.SessionPresent {
		r.Error("Session Present is 0, want 1")
	}
	r.connect("pub").Publish(r.topic, "m", 1)
	c.ReceiveMessage(r.topic, "m", 1)
}

func newSession(r *run) {
	if _, a := r.connack("", mqtttest.Persistent); a.SessionPresent {
		r.Error("Session Present is 1, want 0")
	}
}

func clean(p *mqtt.Connect) { p.CleanStart = true }

// The old session is persistent. In MQTT 5 the new one is persistent too, because Clean Start
// controls only how a session begins, not when it ends.
func cleanSession(r *run) {
	c := r.connect("", mqtttest.Persistent)
	c.Subscribe(r.topic, 1)
	c.Disconnect()
	pub := r.connect("pub")
	pub.Publish(r.topic, "before", 1)
	c, a := r.connack("", mqtttest.Persistent, clean)
	if a.SessionPresent {
		r.Error("Session Present is 1, want 0")
	}
	c.Subscribe(r.topic+"/end", 1)
	pub.Publish(r.topic, "after", 1)
	pub.Publish(r.topic+"/end", "end", 1)
	c.ReceiveMessage(r.topic+"/end", "end", 1)
	c.Disconnect()
	if _, a := r.connack("", mqtttest.Persistent); a.SessionPresent != r.isV5() {
		r.Errorf("Session Present is %t", a.SessionPresent)
	}
}

func cleanSessionEnds(r *run) {
	c := r.connect("")
	c.Subscribe(r.topic, 1)
	c.Disconnect()
	if _, a := r.connack("", mqtttest.Persistent); a.SessionPresent {
		r.Error("Session Present is 1, want 0")
	}
}

// QoS 1 and QoS 2 messages are kept for an offline session, whether or not its connection ended
// with DISCONNECT.
func messagesAreKept(r *run) {
	pub := r.connect("pub")
	sub := r.connect("sub", mqtttest.Persistent)
	sub.Subscribe(r.topic+"/#", 2)
	for _, leave := range []func(*client){(*client).Disconnect, (*client).Drop} {
		leave(sub)
		pub.Publish(r.topic+"/1", "one", 1)
		pub.Publish(r.topic+"/2", "two", 2)
		sub = r.connect("sub", mqtttest.Persistent)
		got := map[string]byte{}
		for range 2 {
			p := mqtttest.Expect[mqtt.Publish](sub)
			got[string(p.Payload)] = p.QoS
			sub.Acknowledge(p)
		}
		if got["one"] != 1 || got["two"] != 2 {
			r.Errorf("read payloads with QoS %v", got)
		}
	}
}

// The session expiry is one second, but it does not apply while the client is connected.
func sessionLastsWithConnection(r *run) {
	c := r.connect("", mqtttest.Persistent, expiry(1))
	c.Subscribe(r.topic, 1)
	testutil.WaitUntil(time.Now().Add(1500 * time.Millisecond))
	r.connect("pub").Publish(r.topic, "m", 1)
	c.ReceiveMessage(r.topic, "m", 1)
}

func expiry(seconds uint32) edit {
	return func(p *mqtt.Connect) {
		if p.Version == mqtt.V5 {
			p.SessionExpiry = seconds
		}
	}
}

// If the session is still present when the client reconnects, the reconnect restarts its expiry
// timer. The client therefore disconnects again and waits longer.
func sessionExpires(r *run) {
	c := r.connect("", mqtttest.Persistent, expiry(1))
	c.Subscribe(r.topic, 1)
	for offline := 1200 * time.Millisecond; offline < testutil.Timeout; offline *= 2 {
		c.Disconnect()
		testutil.WaitUntil(time.Now().Add(offline))
		var a *mqtt.Connack
		c, a = r.connack("", mqtttest.Persistent, expiry(1))
		if !a.SessionPresent {
			return
		}
	}
	r.Error("the session did not expire")
}
