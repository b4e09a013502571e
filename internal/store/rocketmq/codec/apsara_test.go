package codec

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func TestApsaraPropertiesAreRead(t *testing.T) {
	d := NewDecoder()
	d.TopicPrefix = "ns%"
	for props, want := range map[string]string{
		"a=b":                               "t 1",
		"mqttSecondTopic=/7/set qoslevel=2": "t/7/set 2",
		"mqttSecondTopic=7 qoslevel=9":      "t/7 1",
		"mqttSecondTopic=/p2p/GID@@@7 mqttRealTopic=t/all":   "t/p2p/GID@@@7 1 as t/all",
		"mqttSecondTopic=/7 mqttRealTopic=t/#":               "t/7 1",
		"mqttRealTopic=t/7":                                  "t/7 1",
		"mqttRealTopic=other/7":                              "t 1 as other/7",
		"mqttSecondTopic=/7 mqttTopic=t/8 mqttRealTopic=t/9": "t/8 1",
		"mqttSecondTopic=/7 originMqttTopic=t/8":             "t/8 1",
		"qosLevel=0 qoslevel=2":                              "t 0",
		"mqttSecondTopic=/p2p/a#b":                           "",
	} {
		m := storedMessage([]byte("x"), "")
		m.Topic, m.Properties = []byte("ns%t"), []byte(strings.NewReplacer("=", "\x01", " ", "\x02").Replace(props))
		got := ""
		if s, err := d.Decode(m); err == nil {
			got = fmt.Sprint(s.Record.Topic, " ", s.Record.QoS)
			if s.Record.ShownAs != nil {
				got += " as " + *s.Record.ShownAs
			}
			for _, name := range []string{propSecondTopic, propApsaraQoS, extRealTopic} {
				if strings.Contains(props, name) != strings.Contains(string(s.Record.Forward), name) {
					t.Errorf("%s: the user properties are %q", props, s.Record.Forward)
				}
			}
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", props, got, want)
		}
	}
}

func TestApsaraPropertiesAreWritten(t *testing.T) {
	e := &Encoder{Apsara: true}
	for name, want := range map[string]string{
		"t/7/temp": "/7/temp", "/t/7": "/7", "t": "", "t/\x02DELAY\x011": "", "t/" + strings.Repeat("a", 20_000): "",
	} {
		m := &store.Message{Topic: name, QoS: 2, Payload: []byte("x")}
		if got, _ := message.Property(mustEncode(t, e, m, []byte("key")).Props, propSecondTopic); string(got) != want {
			t.Errorf("%.20q: got %.20q, want %q", name, got, want)
		}
		s := roundTrip(t, e, NewDecoder(), m)
		checkRecord(t, &s.Record, m)
	}
}
