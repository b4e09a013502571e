package mqtt

import "strconv"

const (
	// MaxLength is the largest remaining length that a fixed header can express, in bytes [MQTT
	// 5.0, 1.5.5].
	MaxLength = 1<<28 - 1
	// MaxHeader is the maximum size of a fixed header, in bytes.
	MaxHeader = 5
)

// ParseHeader parses the fixed header at the start of b, and returns it with its size n in bytes.
// If b ends before the header does, it returns a zero header and n = 0, and the caller must read
// more.
//
// Any error is an *Error, and is returned as early as possible. For example, the first byte is
// enough to detect an invalid type or QoS. Checks that depend on the protocol version are left to
// Header.Check.
func ParseHeader(b []byte) (h Header, n int, err error) {
	if len(b) == 0 {
		return Header{}, 0, nil
	}
	h = Header{Type: Type(b[0] >> 4), Flags: b[0] & 0x0F}
	if err := checkFlags(h.Type, h.Flags); err != nil {
		return Header{}, 0, err
	}
	for i := 1; i < min(len(b), MaxHeader); i++ {
		h.Length |= int(b[i]&0x7F) << (7 * (i - 1))
		if b[i] < 0x80 {
			h.Overlong = i > 1 && b[i] == 0
			if h.Length != 0 && (h.Type == PINGREQ || h.Type == PINGRESP) {
				return Header{}, 0, malformed("ping packet with a body")
			}
			return h, i + 1, nil
		}
	}
	if len(b) >= MaxHeader {
		return Header{}, 0, malformed("remaining length has more than four bytes")
	}
	return Header{}, 0, nil
}

// PacketSize returns the size in bytes of the whole packet, if its length is in the shortest form.
func (h Header) PacketSize() int { return 1 + varintSize(h.Length) + h.Length }

// Check returns an *Error if h is not valid on a connection of version v. ParseHeader cannot check
// this, because it does not know the version.
func (h Header) Check(v Version) error {
	if h.Type == AUTH && v < V5 {
		// 3.1.1: [MQTT-2.2.2-2], type 15 is reserved
		return malformed("AUTH packet requires MQTT 5")
	}
	if h.Overlong && v >= V5 {
		// [MQTT-1.5.5-1]; 3.1.1 has no such rule
		return malformed("remaining length is not in its shortest form")
	}
	return checkVersionFlags(h.Type, v, h.Flags)
}

// checkFlags rejects packet types and flags that are invalid in every version.
func checkFlags(t Type, flags byte) error {
	switch {
	case t == 0:
		return malformed("packet type 0")
	case t == PUBLISH && flags>>1&3 == 3:
		return malformed("PUBLISH with QoS 3") // [MQTT-3.3.1-4]
	}
	return nil
}

// checkVersionFlags rejects packet types and flags that are invalid in version v. MQTT 3.1 calls
// the flags that have no meaning unused, and does not prescribe their values.
func checkVersionFlags(t Type, v Version, flags byte) error {
	switch err := checkFlags(t, flags); {
	case err != nil || v == V31:
		return err
	case t == PUBLISH && flags&^flagRetain == flagDup:
		return malformed("PUBLISH with DUP at QoS 0") // [MQTT-3.3.1-2]
	// [MQTT-2.1.3-1] [MQTT-3.6.1-1] [MQTT-3.8.1-1] [MQTT-3.10.1-1] [MQTT-3.14.1-1] [MQTT-3.15.1-1]
	case t != PUBLISH && flags != wantFlags(t):
		return malformed("invalid flags in the fixed header")
	}
	return nil
}

// The flags of PUBLISH, and the reserved flag that some other packets must set [MQTT 5.0, table
// 2-2].
const (
	flagRetain   = 0x01
	flagDup      = 0x08
	flagReserved = 0x02
)

func wantFlags(t Type) byte {
	if t == PUBREL || t == SUBSCRIBE || t == UNSUBSCRIBE {
		return flagReserved
	}
	return 0
}

// String returns the name of the packet type in the specification.
func (t Type) String() string {
	if t >= CONNECT && t <= AUTH {
		return [...]string{
			CONNECT: "CONNECT", CONNACK: "CONNACK", PUBLISH: "PUBLISH", PUBACK: "PUBACK", PUBREC: "PUBREC",
			PUBREL: "PUBREL", PUBCOMP: "PUBCOMP", SUBSCRIBE: "SUBSCRIBE", SUBACK: "SUBACK", UNSUBSCRIBE: "UNSUBSCRIBE",
			UNSUBACK: "UNSUBACK", PINGREQ: "PINGREQ", PINGRESP: "PINGRESP", DISCONNECT: "DISCONNECT", AUTH: "AUTH",
		}[t]
	}
	return "packet type " + strconv.Itoa(int(t))
}

// String returns the version in its usual notation, such as 3.1.1.
func (v Version) String() string {
	switch v {
	case V31:
		return "3.1"
	case V311:
		return "3.1.1"
	case V5:
		return "5.0"
	}
	return "level " + strconv.Itoa(int(v))
}
