package mqtt

import (
	"math"
	"net/url"
)

// Decode decodes a CONNECT packet of any version and sets c.Version. The version argument is
// ignored. Policy checks, such as the length, characters or absence of the client identifier, are
// left to the server.
//
// Any error is an *Error, and leaves all fields undefined except Version and RequestProblem, which
// the server needs for its response. With UnsupportedProtocolVersion, c.Version is the version to
// respond in, or 0 if the peer may not be speaking MQTT at all.
//
// When mosquitto or a compatible broker connects as a bridge, it sets bit 7 of the protocol level,
// so levels 0x83 and 0x84 mean MQTT 3.1 and 3.1.1 with Bridge set. The subscriptions of a bridge
// use No Local and Retain As Published, which an MQTT 3 client has no other way to request.
func (c *Connect) Decode(_ Version, flags byte, body []byte) error {
	*c = Connect{ReceiveMaximum: math.MaxUint16, RequestProblem: true, User: reuse(c.User)}
	r := newReader(body)
	c.protocol(&r)
	if err := checkVersionFlags(CONNECT, c.Version, flags); err != nil {
		c.Version = 0
		return err
	}
	connect := r.uint8()
	c.flags(&r, connect)
	c.KeepAlive = r.uint16()
	if c.Version >= V5 {
		c.properties(&r)
	}
	c.ClientID = r.string() // [MQTT-3.1.3-3] [MQTT-3.1.3-4]
	if c.HasWill {
		c.Will.decode(&r, c.Version) // [MQTT-3.1.2-9]
	}
	c.credentials(&r)
	return r.end()
}

// protocol reads the protocol name and level, and sets c.Version.
func (c *Connect) protocol(r *reader) {
	name, level := r.binary(), r.uint8()
	if r.err != nil {
		return
	}
	isMQTT, isOld := string(name) == "MQTT", string(name) == "MQIsdp"
	switch {
	case isOld && level == byte(V31), isMQTT && (level == byte(V311) || level == byte(V5)):
		c.Version = Version(level)
		return
	case isOld && level == byte(V31)|bridgeBit, isMQTT && level == byte(V311)|bridgeBit:
		c.Version, c.Bridge = Version(level&^bridgeBit), true
		return
	case isMQTT && level > byte(V5) && level < 0x80:
		c.Version = V5
	case isMQTT || isOld:
		c.Version = V311
	}
	r.fail(&Error{ // [MQTT-3.1.2-1] [MQTT-3.1.2-2]
		Code: UnsupportedProtocolVersion, Reason: "unsupported protocol name or level",
		LogFields: []any{"protocolName", showProtocolName(name), "protocolLevel", int(level)},
	})
}

// maxShownName is short, because a name with a wrong length may extend into the credentials. In a
// CONNECT for MQTT 3.1.1, 12 bytes end before the text of the user name and password.
const maxShownName = 12

// showProtocolName returns the start of a name as printable ASCII, with other bytes as %XX.
func showProtocolName(name []byte) string {
	shown := url.PathEscape(string(name[:min(len(name), maxShownName)]))
	if len(name) > maxShownName {
		shown += "..."
	}
	return shown
}

const bridgeBit = 0x80 // bridgeBit is set in the protocol level by bridges

// The connect flags [MQTT 5.0, 3.1.2.3].
const (
	connectReserved   = 0x01
	connectCleanStart = 0x02
	connectWill       = 0x04
	connectWillRetain = 0x20
	connectPassword   = 0x40
	connectUsername   = 0x80

	connectWillQoSShift = 3
)

func (c *Connect) flags(r *reader, flags byte) {
	if r.err != nil {
		return
	}
	c.CleanStart = flags&connectCleanStart != 0
	c.HasWill = flags&connectWill != 0
	c.HasUsername = flags&connectUsername != 0
	c.HasPassword = flags&connectPassword != 0
	if c.HasWill {
		c.Will.QoS = flags >> connectWillQoSShift & 3
		c.Will.Retain = flags&connectWillRetain != 0
	}
	switch {
	case c.Version > V31 && flags&connectReserved != 0: // MQTT 3.1 does not define this bit.
		r.fail(malformed("reserved connect flag is set")) // [MQTT-3.1.2-3]
	case c.Will.QoS == 3:
		r.fail(malformed("will with QoS 3")) // [MQTT-3.1.2-12]
	// MQTT 3.1 ignores these bits.
	case c.Version > V31 && !c.HasWill && flags&(connectWillRetain|3<<connectWillQoSShift) != 0:
		r.fail(malformed("will QoS or will retain without a will")) // [MQTT-3.1.2-11] [MQTT-3.1.2-13]
	case c.Version < V5 && c.HasPassword && !c.HasUsername:
		r.fail(malformed("password without a user name")) // 3.1.1: [MQTT-3.1.2-22]
	}
}

func (c *Connect) properties(r *reader) {
	r.properties(inConnect)
	for r.nextProperty() {
		switch r.id {
		case propSessionExpiry:
			c.SessionExpiry = r.num
		case propReceiveMaximum:
			c.ReceiveMaximum = uint16(r.num)
		case propMaximumPacketSize:
			c.MaximumPacketSize = r.num
		case propTopicAliasMaximum:
			c.TopicAliasMaximum = uint16(r.num)
		case propRequestResponse:
			c.RequestResponse = r.num != 0
		case propRequestProblem:
			c.RequestProblem = r.num != 0
		case propAuthMethod:
			c.HasAuthMethod, c.AuthMethod = true, r.val
		case propAuthData:
			c.AuthData = r.val
		case propUser:
			c.User = r.user(c.User)
		}
	}
	if r.err == nil && c.AuthData != nil && !c.HasAuthMethod {
		r.fail(protocolError("authentication data without a method")) // [MQTT 5.0, 3.1.2.11.10]
	}
}

// decode reads the will properties, topic and payload. w.Forward either aliases the packet body or
// is a copy.
func (w *Will) decode(r *reader, v Version) {
	if v >= V5 {
		w.properties(r)
	}
	w.Topic = r.string() // [MQTT-3.1.3-11]
	if r.err == nil && (len(w.Topic) == 0 || hasWildcard(w.Topic)) {
		r.fail(&Error{Code: TopicNameInvalid, Reason: "will topic is not a valid topic name"}) // [MQTT-4.7.0-1] [MQTT-4.7.3-1]
	}
	w.Payload = r.binary()
}

func (w *Will) properties(r *reader) {
	var fw forwarder
	r.properties(inWill)
	for r.nextProperty() {
		switch r.id {
		case propWillDelay:
			w.Delay = r.num
		case propMessageExpiry:
			w.HasMessageExpiry, w.MessageExpiry = true, r.num
		case propUser:
			if r.charge(userSize) { // as in a PUBLISH, because the will's readers decode it
				fw.add(r)
			}
		default:
			fw.add(r)
		}
	}
	w.Forward = fw.out
}

// credentials reads the user name and password. In MQTT 3.1, the remaining length takes precedence
// over the User Name and Password flags, for compatibility with MQTT 3 clients. A packet that ends
// before these fields is therefore valid and has no credentials.
func (c *Connect) credentials(r *reader) {
	missing := func() bool { return c.Version == V31 && r.err == nil && len(r.b) == 0 }
	c.HasUsername = c.HasUsername && !missing()
	if c.HasUsername {
		c.Username = r.string() // [MQTT-3.1.3-12]
	}
	c.HasPassword = c.HasPassword && !missing()
	if c.HasPassword {
		c.Password = r.binary()
	}
}

// Append appends the encoded packet in version c.Version, or in v if c.Version is 0. It is used by
// clients and tests. The zero value of Connect sends Request Problem Information as 0, so set
// RequestProblem to get the protocol's default.
func (c *Connect) Append(dst []byte, v Version) []byte {
	if c.Version != 0 {
		v = c.Version
	}
	name := "MQTT"
	if v <= V31 {
		name = "MQIsdp"
	}
	start := len(dst)
	dst = append(dst, byte(CONNECT)<<4)
	dst = appendString(dst, name)
	level := byte(v)
	if c.Bridge {
		level |= bridgeBit
	}
	dst = append(dst, level, c.connectFlags())
	dst = appendUint16(dst, c.KeepAlive)
	if v >= V5 {
		at := len(dst)
		dst = c.appendProperties(dst)
		dst = insertLength(dst, at)
	}
	dst = appendBytes(dst, c.ClientID)
	if c.HasWill {
		dst = c.Will.append(dst, v)
	}
	if c.HasUsername {
		dst = appendBytes(dst, c.Username)
	}
	if c.HasPassword {
		dst = appendBytes(dst, c.Password)
	}
	return frame(dst, start)
}

func (c *Connect) connectFlags() (flags byte) {
	set := func(bit byte, on bool) {
		if on {
			flags |= bit
		}
	}
	set(connectCleanStart, c.CleanStart)
	set(connectWill, c.HasWill)
	set(connectWillRetain, c.HasWill && c.Will.Retain)
	set(c.Will.QoS<<connectWillQoSShift, c.HasWill)
	set(connectPassword, c.HasPassword)
	set(connectUsername, c.HasUsername)
	return flags
}

func (c *Connect) appendProperties(dst []byte) []byte {
	if c.SessionExpiry != 0 {
		dst = propUint32(dst, propSessionExpiry, c.SessionExpiry)
	}
	if c.ReceiveMaximum != 0 && c.ReceiveMaximum != math.MaxUint16 {
		dst = propUint16(dst, propReceiveMaximum, c.ReceiveMaximum)
	}
	if c.MaximumPacketSize != 0 {
		dst = propUint32(dst, propMaximumPacketSize, c.MaximumPacketSize)
	}
	if c.TopicAliasMaximum != 0 {
		dst = propUint16(dst, propTopicAliasMaximum, c.TopicAliasMaximum)
	}
	if c.RequestResponse {
		dst = propBool(dst, propRequestResponse, true)
	}
	if !c.RequestProblem {
		dst = propBool(dst, propRequestProblem, false)
	}
	if c.HasAuthMethod {
		dst = appendBytes(append(dst, byte(propAuthMethod)), c.AuthMethod)
		dst = propBytes(dst, propAuthData, c.AuthData)
	}
	return appendUsers(dst, c.User)
}

func (w *Will) append(dst []byte, v Version) []byte {
	if v >= V5 {
		at := len(dst)
		if w.Delay != 0 {
			dst = propUint32(dst, propWillDelay, w.Delay)
		}
		if w.HasMessageExpiry {
			dst = propUint32(dst, propMessageExpiry, w.MessageExpiry)
		}
		dst = append(dst, w.Forward...)
		dst = insertLength(dst, at)
	}
	dst = appendBytes(dst, w.Topic)
	return appendBytes(dst, w.Payload)
}
