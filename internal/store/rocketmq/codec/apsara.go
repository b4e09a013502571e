package codec

import (
	"bytes"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The properties of ApsaraMQ for MQTT. They apply only if a message has none of our own properties
// for the same purpose, and are also forwarded as user properties. A top-level extRealTopic is the
// topic that the recipients see.
const (
	propSecondTopic = "mqttSecondTopic" // the MQTT topic without its first level, as in /7/set
	propApsaraQoS   = "qoslevel"
)

func (f *fields) fieldOfApsara(name []byte) *[]byte {
	switch string(name) {
	case propSecondTopic:
		return &f.secondTopic
	case propApsaraQoS:
		return &f.apsaraQoS
	case extRealTopic:
		return &f.realTopic
	}
	return nil
}

// readApsaraTopic returns the topic that selects the recipients of a message in the RocketMQ topic
// first. An invalid result must not be replaced by first, which would address other devices.
func (d *Decoder) readApsaraTopic(f *fields, first []byte) (name []byte, shownAs *string) {
	hasReal := validTopic(f.realTopic)
	if f.secondTopic == nil {
		// Like mqttTopic, it selects the recipients if it belongs to this RocketMQ topic.
		name = first
		if hasReal && FirstLevel(string(f.realTopic)) == string(first) {
			name = f.realTopic
		}
	} else {
		d.joined = append(append(append(d.joined[:0], first...), '/'), bytes.TrimPrefix(f.secondTopic, []byte("/"))...)
		name = d.joined
	}
	if hasReal && !bytes.Equal(name, f.realTopic) {
		shownAs = new(string(f.realTopic))
	}
	return name, shownAs
}

// putApsara appends the properties, unless that could make the message too large.
func (e *Encoder) putApsara(m *store.Message) {
	if len(e.props)+2*len(m.Topic) > filterableRoom {
		return
	}
	putPlain(e, propApsaraQoS, "012"[m.QoS:][:1])
	e.scratch = append(e.scratch[:0], m.Topic...)
	if !isPlain(e.scratch) {
		return
	}
	putPlain(e, extRealTopic, m.Topic)
	if second := strings.TrimPrefix(m.Topic, "/")[len(FirstLevel(m.Topic)):]; second != "" {
		putPlain(e, propSecondTopic, second)
	}
}
