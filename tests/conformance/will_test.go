package conformance

import (
	"reflect"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func willTests() []test {
	return []test{
		{"3.1.2-8 3.1.2-9", "3.1.2-7 3.1.2-8 3.1.2-9", willPublished},
		{"", "3.1.2-8", willAfterDelay},
		{"", "3.1.2-8", willAtEndOfSession},
		{"", "3.1.2-8", willAfterOtherDisconnects},
		{"3.1.2-10", "3.1.2-10", willPublishedOnce},
		{"3.1.2-10 3.14.4-3", "3.1.2-10 3.14.4-3", willDiscarded},
		{"3.1.2-12", "", noWillWithoutFlag},
		{"3.1.2-16", "3.1.2-14", willNotRetained},
		{"3.1.2-17", "3.1.2-15", willRetained},
		{"3.1.3-1", "3.1.3-1", payloadOrderWithWill},
		{"", "3.1.3-9", willCanceledByReconnect},
		{"", "3.1.3-10 3.3.2-4 3.3.2-6 3.3.2-15 3.3.2-16 3.3.2-20", willProperties},
		{"3.1.4-2", "3.1.4-3", willAtTakeover},
	}
}

func will(name, payload string, qos byte, edits ...func(w *mqtt.Will)) edit {
	return func(p *mqtt.Connect) {
		p.HasWill, p.Will = true, mqtt.Will{Topic: []byte(name), Payload: []byte(payload), QoS: qos}
		for _, e := range edits {
			e(&p.Will)
		}
	}
}

func delayed(seconds uint32) func(w *mqtt.Will) { return func(w *mqtt.Will) { w.Delay = seconds } }

// expectNoWill checks that no will is pending for the given subscriber, which must be subscribed to
// r.topic. It connects another client with a will, drops that connection, and verifies that this
// will is the first to arrive.
func (r *run) expectNoWill(sub *client) {
	r.Helper()
	r.connect("mark", will(r.topic, "mark", 1)).Drop()
	sub.ReceiveMessage(r.topic, "mark", 1)
}

// watch returns a client that is subscribed to the run's topic.
func (r *run) watch() *client {
	r.Helper()
	c := r.connect("watch")
	c.Subscribe(r.topic, 2)
	return c
}

// The will is published when the connection ends, and not earlier. The test covers every QoS, empty
// payloads, and both clean and persistent sessions.
func willPublished(r *run) {
	sub := r.watch()
	for qos := range byte(3) {
		for _, e := range []edit{clean, mqtttest.Persistent} {
			for _, payload := range []string{"will", ""} {
				c := r.connect("", e, will(r.topic, payload, qos))
				r.connect("pub").Publish(r.topic, "before", qos)
				sub.ReceiveMessage(r.topic, "before", qos)
				c.Drop()
				sub.ReceiveMessage(r.topic, payload, qos)
			}
		}
	}
}

func willAfterDelay(r *run) {
	sub := r.watch()
	c := r.connect("", mqtttest.Persistent, will(r.topic, "will", 1, delayed(1)))
	gone := time.Now()
	c.Drop()
	sub.ReceiveMessage(r.topic, "will", 1)
	if d := time.Since(gone); d < 950*time.Millisecond {
		r.Errorf("the will arrived after only %s", d)
	}
}

// The will is published when the session ends, even if the will delay has not passed.
func willAtEndOfSession(r *run) {
	sub := r.watch()
	r.connect("", will(r.topic, "ends with its connection", 1, delayed(3600))).Drop()
	sub.ReceiveMessage(r.topic, "ends with its connection", 1)
	r.connect("", mqtttest.Persistent, expiry(1), will(r.topic, "expires", 1, delayed(3600))).Drop()
	sub.ReceiveMessage(r.topic, "expires", 1)
	c := r.connect("", mqtttest.Persistent, will(r.topic, "clean start", 1, delayed(3600)))
	c.Drop()
	r.connect("")
	sub.ReceiveMessage(r.topic, "clean start", 1)
}

func willAfterOtherDisconnects(r *run) {
	sub := r.watch()
	c := r.connect("", will(r.topic, "asked for", 1))
	c.MustSend(&mqtt.Disconnect{Code: mqtt.DisconnectWithWill})
	sub.ReceiveMessage(r.topic, "asked for", 1)
	c = r.connect("", will(r.topic, "broke the protocol", 1))
	c.SendBytes([]byte{0xC1, 0})
	sub.ReceiveMessage(r.topic, "broke the protocol", 1)
	c = r.connect("", will(r.topic, "was silent", 1), func(p *mqtt.Connect) { p.KeepAlive = 1 })
	sub.ReceiveMessage(r.topic, "was silent", 1)
	c.expectDisconnect(mqtt.KeepAliveTimeout)
}

// The session's next connection has no will, so nothing is published when it ends.
func willPublishedOnce(r *run) {
	sub := r.watch()
	r.connect("", mqtttest.Persistent, will(r.topic, "will", 2)).Drop()
	sub.ReceiveMessage(r.topic, "will", 2)
	for range 2 {
		r.connect("", mqtttest.Persistent).Drop()
		r.expectNoWill(sub)
	}
}

func willDiscarded(r *run) {
	sub := r.watch()
	for _, e := range []edit{clean, mqtttest.Persistent} {
		r.connect("", e, will(r.topic, "will", 1)).Disconnect()
		r.expectNoWill(sub)
		r.connect("", e).Drop()
		r.expectNoWill(sub)
	}
}

func noWillWithoutFlag(r *run) {
	sub := r.watch()
	r.connect("").Drop()
	r.expectNoWill(sub)
}

func willNotRetained(r *run) {
	sub := r.watch()
	r.connect("", will(r.topic, "will", 1)).Drop()
	if p := sub.ReceiveMessage(r.topic, "will", 1); p.Retain {
		r.Error("RETAIN is set")
	}
	late := r.connect("late")
	late.Subscribe(r.topic, 1)
	r.expectNoRetained(late)
}

func willRetained(r *run) {
	sub := r.watch()
	r.connect("", will(r.topic, "will", 1, func(w *mqtt.Will) { w.Retain = true })).Drop()
	sub.ReceiveMessage(r.topic, "will", 1)
	late := r.connect("late")
	late.Subscribe(r.topic, 1)
	late.receiveRetained(r.topic, "will", 1)
}

// The password is a signature of the client identifier, so successful authentication shows that the
// identifier and the credentials were parsed correctly. The delivered will message shows that the
// will fields were parsed correctly too.
func payloadOrderWithWill(r *run) {
	sub := r.dialTo(r.login)
	sub.MustSend(r.hello("sub", login))
	mqtttest.Expect[mqtt.Connack](sub)
	sub.Subscribe(r.topic, 1)
	c := r.dialTo(r.login)
	c.MustSend(r.hello("", will(r.topic, "will", 1), login))
	if a := mqtttest.Expect[mqtt.Connack](c); a.Code != mqtt.Success {
		r.Fatalf("CONNACK has reason code %s", a.Code)
	}
	c.Drop()
	sub.ReceiveMessage(r.topic, "will", 1)
}

// The client reconnects twice before the will delay has passed, the second time without a will.
// If a busy machine makes that take longer than the delay, the wills are rightly published, and the
// client starts over with a longer one.
func willCanceledByReconnect(r *run) {
	for seconds := uint32(2); ; seconds *= 2 {
		sub, began, delay := r.watch(), time.Now(), time.Duration(seconds)*time.Second
		r.connect("", mqtttest.Persistent, will(r.topic, "first", 1, delayed(seconds))).Drop()
		r.connect("", mqtttest.Persistent, will(r.topic, "second", 1, delayed(seconds))).Drop()
		c := r.connect("", mqtttest.Persistent)
		if time.Since(began) < delay {
			testutil.WaitUntil(time.Now().Add(delay + 500*time.Millisecond))
			r.expectNoWill(sub)
			c.Ping()
			return
		}
	}
}

// The will's message properties are delivered with it, and its expiry interval starts when it is
// published.
func willProperties(r *run) {
	sub := r.watch()
	want := user("b", "2", "a", "1", "b", "1", "b", "1")
	forward := slices.Concat([]byte{0x01, 1, 0x03}, str("c"), []byte{0x08}, str("r"), []byte{0x09}, str("d"))
	for _, u := range want {
		forward = slices.Concat(forward, []byte{0x26}, str(string(u.Key)), str(string(u.Value)))
	}
	r.connect("", will(r.topic, "will", 1, func(w *mqtt.Will) {
		w.Forward, w.HasMessageExpiry, w.MessageExpiry = forward, true, 100
	})).Drop()
	p := sub.ReceiveMessage(r.topic, "will", 1)
	if !reflect.DeepEqual(p.User, want) {
		r.Errorf("user properties are %q, want %q", p.User, want)
	}
	if !p.HasPayloadFormat || p.PayloadFormat != 1 || string(p.ContentType) != "c" || string(p.ResponseTopic) != "r" ||
		string(p.CorrelationData) != "d" {
		r.Errorf("the will has the wrong properties: %+v", p)
	}
	if !p.HasMessageExpiry || p.MessageExpiry > 100 || p.MessageExpiry < 100-uint32(testutil.Timeout/time.Second) {
		r.Errorf("remaining expiry is %d s, want about 100", p.MessageExpiry)
	}
}

// A takeover with Clean Start ends the old session, so its will is published.
func willAtTakeover(r *run) {
	sub := r.watch()
	old := r.connect("", will(r.topic, "will", 1))
	r.connect("")
	old.expectDisconnect(mqtt.SessionTakenOver)
	sub.ReceiveMessage(r.topic, "will", 1)
	r.expectNoWill(sub)
}
