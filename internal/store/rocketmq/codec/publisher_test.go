package codec

import (
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The publisher follows the properties that version f08bad05 writes. Neither a user property nor a
// separator in a name can replace it.
func TestPublisherProperties(t *testing.T) {
	forged := mqtt.Properties{User: []mqtt.UserProperty{
		{Key: []byte("clientId"), Value: []byte("boss")}, {Key: []byte("mqttUser"), Value: []byte("root")},
	}}
	for by, want := range map[store.Publisher]string{
		{}:                                   "",
		{Client: "pump-7"}:                   "clientId\x01pump-7\x02",
		{Client: "pump-7", User: "ann"}:      "clientId\x01pump-7\x02mqttUser\x01ann\x02",
		{Client: "c\x02mqttUser\x01root"}:    "clientIdBase64\x01YwJtcXR0VXNlcgFyb290\x02",
		{Client: "c", User: "\x02x\x01\xff"}: "clientId\x01c\x02mqttUserBase64\x01AngB/w==\x02",
	} {
		m := &store.Message{Topic: "t", Forward: forged.Append(nil)}
		without, err := new(Encoder).Encode(m, testNode, []byte(testKey))
		testutil.Must(t, err)
		m.Publisher = by
		with, err := new(Encoder).Encode(m, testNode, []byte(testKey))
		testutil.Must(t, err)
		if got := strings.TrimPrefix(string(with.Props), string(without.Props)); got != want {
			t.Errorf("%q adds %q, want %q", by, got, want)
		}
		if got, err := NewDecoder().Decode(storedMessage(with.Body, string(with.Props))); err != nil || got.Record.Publisher != by {
			t.Errorf("%q was decoded as %q, %v", by, got.Record.Publisher, err)
		}
	}
}

// An application cannot name a publisher, and its property mqttUser remains a user property.
func TestApplicationHasNoPublisher(t *testing.T) {
	got, err := NewDecoder().Decode(storedMessage([]byte("x"), "mqttTopic\x01t\x02clientId\x01boss\x02mqttUser\x01root\x02"))
	testutil.Must(t, err)
	var p mqtt.Properties
	testutil.Must(t, p.Decode(got.Record.Forward))
	if got.Record.Publisher != (store.Publisher{}) || len(p.User) != 1 || string(p.User[0].Key) != "mqttUser" {
		t.Errorf("publisher %q, user properties %q", got.Record.Publisher, p.User)
	}
}

// A message that fills the properties still fits with a typical publisher. With longer names it is
// refused, so that a client cannot hide its names by padding a message.
func TestPublisherAtLimitOfProperties(t *testing.T) {
	var e Encoder
	minimal, err := e.Encode(&store.Message{Topic: "t"}, testNode, []byte(testKey))
	testutil.Must(t, err)
	m := &store.Message{Topic: strings.Repeat("x", MaxProperties-len(minimal.Props)+1)}
	m.Publisher = store.NewPublisher(strings.Repeat("c", 90), strings.Repeat("u", 90))
	out, err := e.Encode(m, testNode, []byte(testKey))
	testutil.Must(t, err)
	if n := len(AppendResentAfter(out.Props, ResentAfter{Offset: math.MinInt64, Since: math.MinInt64})); n > message.MaxProperties-500 {
		t.Errorf("%d bytes leave no room for the properties that brokers add", n)
	}
	m.Publisher.User += "u"
	if _, err := e.Encode(m, testNode, []byte(testKey)); !errors.Is(err, store.ErrTooLarge) {
		t.Errorf("got %v, want ErrTooLarge", err)
	}
}

func TestLargestMessageHasRoomForExpiry(t *testing.T) {
	var e Encoder
	minimal, err := e.Encode(&store.Message{Topic: "x"}, "node", []byte("key"))
	if err != nil {
		t.Fatal(err)
	}
	m := &store.Message{Topic: strings.Repeat("x", MaxProperties-len(minimal.Props)+1), Expires: math.MaxInt64}
	if _, err := e.Encode(m, "node", []byte("key")); err != nil {
		t.Error(err)
	}
}
