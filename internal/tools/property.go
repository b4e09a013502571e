package tools

import (
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// dataType is the data type of a property [MQTT 5.0, 1.5]. mosquitto prints these numbers in an
// error.
type dataType int

const (
	typeByte dataType = iota + 1
	typeInt16
	typeInt32
	typeVarint
	typeBinary
	typeString
	typePair
)

// propertyKind describes an MQTT 5 property [MQTT 5.0, table 2-4].
type propertyKind struct {
	id       byte
	name     string
	dataType dataType
	packets  string // the packets that may contain it
}

const (
	messagePackets = "publish will"
	// the packets whose properties the tools can set
	settablePackets = "connect publish subscribe unsubscribe disconnect will"
	otherPackets    = "connack puback pubrec pubrel pubcomp suback unsuback auth"

	missingPropertyWords = "--property argument given but not enough arguments specified.\n\n"
)

var propertyKinds = []propertyKind{
	{0x01, "payload-format-indicator", typeByte, messagePackets},
	{0x02, "message-expiry-interval", typeInt32, messagePackets},
	{0x03, "content-type", typeString, messagePackets},
	{0x08, "response-topic", typeString, messagePackets},
	{0x09, "correlation-data", typeBinary, messagePackets},
	{0x0B, "subscription-identifier", typeVarint, "publish subscribe"},
	{0x11, "session-expiry-interval", typeInt32, "connect connack disconnect"},
	{0x12, "assigned-client-identifier", typeString, "connack"},
	{0x13, "server-keep-alive", typeInt16, "connack"},
	{0x15, "authentication-method", typeString, "connect connack auth"},
	{0x16, "authentication-data", typeBinary, "connect connack auth"},
	{0x17, "request-problem-information", typeByte, "connect"},
	{0x18, "will-delay-interval", typeInt32, "will"},
	{0x19, "request-response-information", typeByte, "connect"},
	{0x1A, "response-information", typeString, "connack"},
	{0x1C, "server-reference", typeString, "connack disconnect"},
	{0x1F, "reason-string", typeString, "disconnect " + otherPackets},
	{0x21, "receive-maximum", typeInt16, "connect connack"},
	{0x22, "topic-alias-maximum", typeInt16, "connect connack"},
	{0x23, "topic-alias", typeInt16, "publish"},
	{0x24, "maximum-qos", typeByte, "connack"},
	{0x25, "retain-available", typeByte, "connack"},
	{0x26, "user-property", typePair, settablePackets + " " + otherPackets},
	{0x27, "maximum-packet-size", typeInt32, "connect connack"},
	{0x28, "wildcard-subscription-available", typeByte, "connack"},
	{0x29, "subscription-identifier-available", typeByte, "connack"},
	{0x2A, "shared-subscription-available", typeByte, "connack"},
}

// property is a property from a -D option or from a received message.
type property struct {
	propertyKind
	packet     string
	number     uint32
	key, value []byte
}

func hasWord(list, word string) bool { return slices.Contains(strings.Fields(list), word) }

// addProperty handles -D, which takes three words, or four for a user property.
func (o *options) addProperty(packet string) error {
	if len(o.args) < 2 {
		return badArgument(missingPropertyWords)
	}
	name, _ := o.pop()
	p := property{packet: strings.ToLower(packet)}
	i := slices.IndexFunc(propertyKinds, func(k propertyKind) bool { return strings.EqualFold(k.name, name) })
	switch {
	case !hasWord(settablePackets+" "+otherPackets, p.packet):
		return badArgument("Invalid command given in --property argument.\n\n")
	case i < 0:
		return badArgument("Invalid property name given in --property argument.\n\n")
	case !hasWord(propertyKinds[i].packets, p.packet):
		return badArgument("%s property not allowed for %s in --property argument.\n\n", name, packet)
	}
	p.propertyKind = propertyKinds[i]
	if p.dataType == typePair {
		key, _ := o.pop()
		p.key = []byte(key)
	}
	value, ok := o.pop()
	switch {
	case !ok:
		return badArgument(missingPropertyWords)
	case !hasWord(settablePackets, p.packet), p.packet == "publish" && p.dataType == typeVarint:
		return badArgument("%s property not supported for %s in --property argument.\n\n", name, packet)
	case o.Mosquitto:
		o.version = mqtt.V5
	}
	err := o.setPropertyValue(&p, value)
	o.properties = append(o.properties, p)
	return err
}

func (o *options) setPropertyValue(p *property, value string) error {
	p.value = []byte(value)
	switch p.dataType {
	case typeBinary:
		if len(value) > math.MaxUint16 {
			return badArgument("Property value too long for property %s.\n\n", p.name)
		}
	case typeString, typePair:
		if !o.validText(value) || !o.validText(string(p.key)) {
			return badArgument("Malformed UTF-8 in property %s.\n\n", p.name)
		}
	default:
		limit := map[dataType]int64{
			typeByte: math.MaxUint8, typeInt16: math.MaxUint16, typeInt32: math.MaxUint32, typeVarint: mqtt.MaxLength,
		}
		if _, err := parseNumber(o.Mosquitto, p.name, value); err != nil {
			return err
		}
		n := atoi(value)
		if n < 0 || n > limit[p.dataType] {
			return badArgument("Property value (%d) out of range for property %s.\n\n", n, p.name)
		}
		p.number = uint32(n)
	}
	return nil
}

// checkProperties checks the combination of all -D options.
func (o *options) checkProperties() error {
	if len(o.properties) > 0 && o.version != mqtt.V5 {
		return badArgument("-D requires MQTT 5.\n")
	}
	seen := map[string]bool{"connect session-expiry-interval": o.expiry > 0}
	for _, p := range o.properties {
		problem, key := "", p.packet+" "+p.name
		switch {
		case p.dataType == typeByte && p.number > 1,
			p.number == 0 && (hasWord("receive-maximum topic-alias", p.name) || (o.Mosquitto && p.name == "maximum-packet-size")):
			problem = strings.TrimPrefix(textProtocol, "Error: ")
		// in the subcommands, the last one wins
		case seen[key] && p.dataType != typePair && o.Mosquitto:
			problem = "Duplicate property in property list\n"
		default:
			seen[key] = true
			continue
		}
		packet := strings.Replace(strings.ToUpper(p.packet), "WILL", "Will", 1)
		return badSetup("Error in "+packet+" properties: "+problem, nil)
	}
	return nil
}

// propertyList is the properties of one packet, in their order.
type propertyList []property

// propertiesOf returns the properties that -D sets for a packet.
func (o *options) propertiesOf(packet string) propertyList {
	return slices.DeleteFunc(slices.Clone(o.properties), func(p property) bool { return p.packet != packet })
}

// get returns the last property with the given name. If there is none, its number is 0 and its
// value is nil.
func (l propertyList) get(name string) (p property, found bool) {
	for _, p := range slices.Backward(l) {
		if p.name == name {
			return p, true
		}
	}
	return p, false
}

// number returns a numeric property, or fallback if it is absent.
func (l propertyList) number(name string, fallback uint32) uint32 {
	if p, found := l.get(name); found {
		return p.number
	}
	return fallback
}

func (l propertyList) has(name string) bool {
	_, found := l.get(name)
	return found
}

func (l propertyList) bytes(name string) []byte {
	p, _ := l.get(name)
	return p.value
}

func (l propertyList) users() (all []mqtt.UserProperty) {
	for _, p := range l {
		if p.dataType == typePair {
			all = append(all, mqtt.UserProperty{Key: p.key, Value: p.value})
		}
	}
	return all
}

// forwarded returns the properties that a message carries to its subscribers.
func (l propertyList) forwarded() *mqtt.Properties {
	return &mqtt.Properties{
		HasPayloadFormat: l.has("payload-format-indicator"), PayloadFormat: byte(l.number("payload-format-indicator", 0)),
		ContentType: l.bytes("content-type"), ResponseTopic: l.bytes("response-topic"), CorrelationData: l.bytes("correlation-data"),
		User: l.users(),
	}
}

// receivedProperties returns the properties of an MQTT 5 PUBLISH in their order on the wire, which
// the codec does not keep. The codec must have accepted the body.
func receivedProperties(m *mqtt.Publish, body []byte) (all propertyList) {
	b := body[2+len(m.Topic)+2*int(min(m.QoS, 1)) : len(body)-len(m.Payload)]
	take := func(n int) []byte {
		taken := b[:n]
		b = b[n:]
		return taken
	}
	varint := func() uint32 {
		n, size := binary.Uvarint(b)
		take(size)
		return uint32(n)
	}
	sized := func() []byte { return take(int(binary.BigEndian.Uint16(take(2)))) }
	varint()
	for len(b) > 0 {
		id := varint()
		p := property{propertyKind: propertyKinds[slices.IndexFunc(propertyKinds, func(k propertyKind) bool { return uint32(k.id) == id })]}
		switch p.dataType {
		case typeByte:
			p.number = uint32(take(1)[0])
		case typeInt16:
			p.number = uint32(binary.BigEndian.Uint16(take(2)))
		case typeInt32:
			p.number = binary.BigEndian.Uint32(take(4))
		case typeVarint:
			p.number = varint()
		case typePair:
			p.key = sized()
			p.value = sized()
		default:
			p.value = sized()
		}
		all = append(all, p)
	}
	return all
}
