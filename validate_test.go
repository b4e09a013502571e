package rocketmqtt_test

import (
	"context"
	"errors"
	"reflect"
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func validateByPayload(_ context.Context, _ rocketmqtt.Client, m rocketmqtt.Incoming) error {
	return decide(string(m.Payload))
}

func withWill(topic, payload string) mqtttest.Option {
	return func(p *mqtt.Connect) {
		p.HasWill, p.Will.Topic, p.Will.Payload, p.Will.QoS = true, []byte(topic), []byte(payload), 1
	}
}

func TestValidateSeesACopyOfTheMessage(t *testing.T) {
	type call struct {
		id, user string
		message  rocketmqtt.Incoming
	}
	calls := make(chan call, 1)
	b := start(t, rocketmqtt.Options{
		Set:          map[string]string{"delayedPublish": "true"},
		Authenticate: func(context.Context, rocketmqtt.Client, []byte) error { return nil },
		Validate: func(_ context.Context, c rocketmqtt.Client, m rocketmqtt.Incoming) error {
			calls <- call{c.ID, c.Username, m}
			if m.Topic == "changed" {
				clear(m.Payload)
				clear(m.CorrelationData)
			}
			return nil
		},
	})
	expect := func(want rocketmqtt.Incoming) {
		t.Helper()
		if got := testutil.Receive(t, calls); !reflect.DeepEqual(got, call{"meter", "ann", want}) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}

	hello := mqtttest.Hello("meter", withWill("$delayed/5/status", "gone"))
	hello.HasUsername, hello.Username = true, []byte("ann")
	hello.Will.Forward = (&mqtt.Properties{ContentType: []byte("text/plain")}).Append(nil)
	c := mqtttest.Connect(t, b.Addr(), hello)
	expect(rocketmqtt.Incoming{
		Message: rocketmqtt.Message{Topic: "status", Payload: []byte("gone"), QoS: 1}, Will: true, ContentType: "text/plain",
	})

	p := c.Message("$delayed/60/power", "{}", 2)
	p.Retain, p.HasPayloadFormat, p.PayloadFormat, p.TopicAlias = true, true, 1, 1
	p.ContentType, p.ResponseTopic, p.CorrelationData = []byte("application/json"), []byte("reply"), []byte("7")
	p.User = []mqtt.UserProperty{{Key: []byte("k"), Value: []byte("1")}, {Key: []byte("k"), Value: []byte("2")}}
	c.PublishPacket(p)
	expect(rocketmqtt.Incoming{
		Message: rocketmqtt.Message{Topic: "power", Payload: []byte("{}"), QoS: 2, Retain: true},
		UTF8:    true, ContentType: "application/json", ResponseTopic: "reply", CorrelationData: []byte("7"),
		UserProperties: []rocketmqtt.UserProperty{{Key: "k", Value: "1"}, {Key: "k", Value: "2"}},
	})

	p = c.Message("", "by alias", 1)
	p.TopicAlias = 1
	c.PublishPacket(p)
	expect(rocketmqtt.Incoming{Message: rocketmqtt.Message{Topic: "power", Payload: []byte("by alias"), QoS: 1}})

	reader := mqtttest.Connect(t, b.Addr(), mqtttest.Hello("reader"))
	reader.Subscribe("changed", 1)
	p = c.Message("changed", "original", 1)
	p.CorrelationData = []byte("7")
	c.PublishPacket(p)
	if got := reader.ReceiveMessage("changed", "original", 1); string(got.CorrelationData) != "7" {
		t.Errorf("the correlation data is %q", got.CorrelationData)
	}
}

func TestValidateRefusesMessages(t *testing.T) {
	b := start(t, rocketmqtt.Options{Validate: validateByPayload})
	reader := mqtttest.Connect(t, b.Addr(), mqtttest.Hello("reader"))
	reader.Subscribe("#", 1)
	v5 := mqtttest.Connect(t, b.Addr(), mqtttest.Hello("v5"))
	v5.PublishRetained("t", "valid", 1)
	reader.ReceiveMessage("t", "valid", 1)

	for how, want := range map[string]mqtt.ReasonCode{
		"error": mqtt.PayloadFormatInvalid, "panic": mqtt.PayloadFormatInvalid, "exit": mqtt.PayloadFormatInvalid,
		"down": mqtt.ImplementationSpecific, "unsure": mqtt.ImplementationSpecific,
	} {
		for qos := range byte(3) {
			p := v5.Message("t", how, qos)
			p.Retain = true
			v5.MustSend(p)
		}
		v5.ExpectAck(mqtt.PUBACK, v5.LastID-1)
		v5.ExpectCode(mqtt.PUBREC, want)
		v5.MustSend(v5.Message("t", how, 1))
		v5.ExpectCode(mqtt.PUBACK, want)
	}

	// MQTT 3 has no way to refuse a message, except for closing the connection.
	for qos := byte(1); qos <= 2; qos++ {
		v3 := mqtttest.Connect(t, b.Addr(), mqtttest.Hello("v3", mqtttest.V311))
		v3.Publish("t", "error", qos)
		v3.MustSend(v3.Message("t", "down", qos))
		if got := v3.ReadToEnd(); len(got) > 0 {
			t.Errorf("an undecided QoS %d message got %v", qos, got)
		}
	}

	publish(t, b, "own", "error") // the program's own messages do not pass the function
	reader.ReceiveMessage("own", "error", 1)
	reader.Subscribe("t", 1)
	reader.ReceiveMessage("t", "valid", 1)
}

func TestValidateFollowsTheKeysForDenials(t *testing.T) {
	b := start(t, rocketmqtt.Options{Validate: validateByPayload})
	expectConnack(t, b, mqtttest.Hello("c", withWill("will", "error")), mqtt.PayloadFormatInvalid)
	expectConnack(t, b, mqtttest.Hello("c", withWill("will", "down")), mqtttest.Closed)
	if _, _, err := mqtttest.Open(b.Addr(), mqtttest.Hello("c", mqtttest.V311, withWill("will", "error"))); !mqtttest.IsRefused(
		err, mqtt.NotAuthorized) {
		t.Errorf("an MQTT 3 client with an invalid will got %v", err)
	}

	var log testutil.LogBuffer
	b = start(t, rocketmqtt.Options{
		Validate: validateByPayload, Set: map[string]string{"deniedPublish": "close", "deniedWill": "drop"}, Log: log.Logger(),
	})
	if log.HasLine("deniedPublish", "WARN") {
		t.Errorf("the key is reported as having no effect:\n%s", log.String())
	}
	reader := mqtttest.Connect(t, b.Addr(), mqtttest.Hello("reader"))
	reader.Subscribe("#", 1)
	expectConnack(t, b, mqtttest.Hello("c", withWill("will", "down")), mqtttest.Closed)
	c := mqtttest.Connect(t, b.Addr(), mqtttest.Hello("c", mqtttest.V311, withWill("will", "error")))
	c.MustSend(c.Message("t", "error", 1))
	if got := c.ReadToEnd(); len(got) > 0 {
		t.Errorf("an invalid message got %v", got)
	}
	mqtttest.Connect(t, b.Addr(), mqtttest.Hello("c", withWill("will", "valid"))).Drop()
	reader.ReceiveMessage("will", "valid", 1)
}

func TestValidateComesAfterThePermissions(t *testing.T) {
	b := start(t, rocketmqtt.Options{
		Authorize: func(context.Context, rocketmqtt.Client, rocketmqtt.Action, string) error { return errors.New("no") },
		Validate: func(_ context.Context, _ rocketmqtt.Client, m rocketmqtt.Incoming) error {
			t.Errorf("the function got %+v", m)
			return nil
		},
	})
	expectConnack(t, b, mqtttest.Hello("c", withWill("will", "")), mqtt.NotAuthorized)
	c := mqtttest.Connect(t, b.Addr(), mqtttest.Hello("c"))
	c.MustSend(c.Message("t", "", 1))
	c.ExpectCode(mqtt.PUBACK, mqtt.NotAuthorized)
}

// A function that detects replays would refuse the repetition of a message that is already stored.
func TestValidateSeesAQoS2MessageOnce(t *testing.T) {
	var seen atomic.Bool
	b := start(t, rocketmqtt.Options{
		Set: map[string]string{"deniedPublish": "close"},
		Validate: func(context.Context, rocketmqtt.Client, rocketmqtt.Incoming) error {
			if seen.Swap(true) {
				return errors.New("a replay")
			}
			return nil
		},
	})
	for _, dup := range []bool{false, true} {
		c := mqtttest.Connect(t, b.Addr(), mqtttest.Hello("c", mqtttest.V311, mqtttest.Persistent))
		p := c.Message("t", "once", 2)
		p.Dup = dup
		c.MustSend(p)
		c.ExpectCode(mqtt.PUBREC, mqtt.Success)
		c.Drop()
	}
}
