// Package mqtt encodes and decodes the control packets of MQTT 3.1, 3.1.1 and 5.
//
// To receive a packet, parse the fixed header with ParseHeader, read the Length bytes that follow
// it (the body), and pass them to the Decode method of the header's packet type. Header.Check
// performs the checks that depend on the version. Call it before Decode, except for CONNECT, where
// the version is only known afterward. To send a packet, call Append. For PUBLISH,
// Outgoing.AppendHeader avoids copying the payload. Statement IDs such as [MQTT-3.3.1-4] refer to
// MQTT 5.0 unless they are marked 3.1.1.
//
// Decode checks every rule that concerns only the packet itself, and returns a violation as an
// *Error with the reason code that the specification prescribes. Where MQTT 3.1 is more lenient
// than 3.1.1, so is Decode. Rules that depend on the session, the configuration or the sender are
// left to the caller. So is the syntax of topic filters, because each filter gets its own reason
// code.
//
// Decoding aliases its input. Unless a field documents otherwise, every []byte in a decoded packet
// is a subslice of the body, and is valid only as long as the body is. A packet struct can be
// reused, and then allocates nothing for packets that resemble earlier ones. Encoding appends to
// dst and returns the extended slice. A value that is too long for its length field is truncated.
//
// The package does no I/O, does not read the clock, and never sizes an allocation by a length that
// the peer merely claims. Decoding allocates at most twice the length of the body plus 64 KiB. The
// package is safe for concurrent use, but an individual packet struct is not.
package mqtt

// Version is the protocol level in a CONNECT packet.
type Version byte

// The protocol levels that a client can request.
const (
	V31  Version = 3 // MQTT 3.1 (MQIsdp)
	V311 Version = 4 // MQTT 3.1.1
	V5   Version = 5 // MQTT 5.0
)

// Type is the control packet type, the high nibble of the first byte.
type Type byte

// Control packet types [MQTT 5.0, 2.1.2].
const (
	CONNECT Type = iota + 1
	CONNACK
	PUBLISH
	PUBACK
	PUBREC
	PUBREL
	PUBCOMP
	SUBSCRIBE
	SUBACK
	UNSUBSCRIBE
	UNSUBACK
	PINGREQ
	PINGRESP
	DISCONNECT
	AUTH
)

// Header is the fixed header that precedes the body of a packet.
type Header struct {
	Type   Type
	Flags  byte // low nibble of the first byte
	Length int  // remaining length, which is the size of the body in bytes

	// Overlong is set if the remaining length is not encoded in its shortest form, which MQTT 5
	// forbids. See Check.
	Overlong bool
}

// UserProperty is a name-value pair. The order of user properties is preserved.
type UserProperty struct{ Key, Value []byte }

// Connect is a CONNECT packet. For versions before MQTT 5, the property fields have their default
// values.
type Connect struct {
	Version     Version
	Bridge      bool // Bridge is set if an MQTT 3 client is itself a broker. See Decode.
	CleanStart  bool // Clean Session in 3.1 and 3.1.1
	KeepAlive   uint16
	ClientID    []byte
	HasUsername bool
	Username    []byte
	HasPassword bool
	Password    []byte
	HasWill     bool
	Will        Will

	SessionExpiry     uint32 // seconds; 0xFFFFFFFF means that the session never expires
	ReceiveMaximum    uint16 // 65535 when absent
	MaximumPacketSize uint32 // 0 when absent, which means no limit
	TopicAliasMaximum uint16
	RequestResponse   bool // Request Response Information
	RequestProblem    bool // Request Problem Information; true when absent
	HasAuthMethod     bool
	AuthMethod        []byte
	AuthData          []byte
	User              []UserProperty
}

// Will is the will message of a CONNECT packet.
type Will struct {
	QoS     byte
	Retain  bool
	Topic   []byte
	Payload []byte

	Delay            uint32 // seconds
	HasMessageExpiry bool
	MessageExpiry    uint32 // seconds
	Forward          []byte // properties to forward with the message; see Publish.Forward
}

// Connack is a CONNACK packet.
type Connack struct {
	SessionPresent bool
	Code           ReasonCode // encoded as the closest return code in 3.1 and 3.1.1

	// The remaining fields are for MQTT 5 only. Nil pointers and empty strings are not sent.
	SessionExpiry        *uint32
	ReceiveMaximum       *uint16
	MaximumQoS           *byte
	RetainAvailable      *bool
	MaximumPacketSize    *uint32
	AssignedClientID     string
	TopicAliasMaximum    *uint16
	Reason               string
	WildcardAvailable    *bool
	SubscriptionIDs      *bool
	SharedAvailable      *bool
	ServerKeepAlive      *uint16
	ResponseInformation  string
	ServerReference      string
	AuthMethod, AuthData []byte
	User                 []UserProperty
}

// Publish is a received PUBLISH packet.
type Publish struct {
	Dup      bool
	QoS      byte
	Retain   bool
	Topic    []byte // may be empty when TopicAlias is set
	PacketID uint16 // 0 for QoS 0
	Payload  []byte

	HasMessageExpiry bool
	MessageExpiry    uint32 // seconds
	TopicAlias       uint16 // 0 when absent
	SubscriptionIDs  []uint32
	HasPayloadFormat bool
	PayloadFormat    byte
	ContentType      []byte // nil when absent
	ResponseTopic    []byte // nil when absent
	CorrelationData  []byte // nil when absent
	User             []UserProperty

	// Forward holds the properties that a server forwards unaltered, in wire format and in their
	// original order [MQTT-3.3.2-4 -15 -16 -17 -18 -20]. These are all properties except Message
	// Expiry Interval, Topic Alias and Subscription Identifier. Forward aliases the body if they
	// are contiguous there. Properties.Decode parses it.
	Forward []byte

	forwardBuf []byte // forwardBuf backs Forward when the forwarded properties are not contiguous.
}

// Outgoing is a PUBLISH packet to be sent, without the bytes of its payload.
type Outgoing struct {
	Version  Version
	Dup      bool
	QoS      byte
	Retain   bool
	Topic    string // empty if TopicAlias replaces it
	PacketID uint16
	// Forward has the same format as Publish.Forward. Before MQTT 5, it is ignored, and so are all
	// following fields except PayloadLen.
	Forward          []byte
	HasMessageExpiry bool
	MessageExpiry    uint32
	TopicAlias       uint16
	SubscriptionIDs  []uint32
	PayloadLen       int
}

// Ack is a PUBACK, PUBREC, PUBREL or PUBCOMP packet.
type Ack struct {
	Type     Type
	PacketID uint16
	Code     ReasonCode // MQTT 5 only
	Reason   string     // MQTT 5 only; Decode makes a copy
	User     []UserProperty
}

// Subscribe is a SUBSCRIBE packet.
type Subscribe struct {
	PacketID       uint16
	SubscriptionID uint32 // 0 when absent
	Filters        []SubscribeFilter
	User           []UserProperty
}

// SubscribeFilter is one topic filter of a SUBSCRIBE packet, with its subscription options.
type SubscribeFilter struct {
	Filter            []byte
	QoS               byte
	NoLocal           bool
	RetainAsPublished bool
	RetainHandling    byte // 0, 1, 2
}

// Suback is a SUBACK or UNSUBACK packet. Before MQTT 5, UNSUBACK carries no reason codes.
type Suback struct {
	Type     Type
	PacketID uint16
	Codes    []ReasonCode // before MQTT 5, every failure is encoded as 0x80
	Reason   string
	User     []UserProperty
}

// Unsubscribe is an UNSUBSCRIBE packet.
type Unsubscribe struct {
	PacketID uint16
	Filters  [][]byte
	User     []UserProperty
}

// Disconnect is a DISCONNECT packet.
type Disconnect struct {
	Code             ReasonCode
	HasSessionExpiry bool
	SessionExpiry    uint32
	Reason           string
	ServerReference  string
	User             []UserProperty
}

// Auth is an AUTH packet.
type Auth struct {
	Code   ReasonCode
	Method []byte
	Data   []byte
	Reason string
	User   []UserProperty
}
