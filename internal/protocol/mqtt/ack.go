package mqtt

// Decode decodes an acknowledgement. The caller must set a.Type first. Any error is an *Error, and
// leaves the packet's fields undefined.
func (a *Ack) Decode(v Version, flags byte, body []byte) error {
	*a = Ack{Type: a.Type, User: reuse(a.User)}
	if a.Type < PUBACK || a.Type > PUBCOMP {
		return protocolError("packet is not PUBACK, PUBREC, PUBREL or PUBCOMP")
	}
	if err := checkVersionFlags(a.Type, v, flags); err != nil {
		return err
	}
	r := newReader(body)
	a.PacketID = r.packetID()
	// A remaining length of 2 implies Success. See [MQTT-3.4.2-1] and its equivalents for the other
	// acknowledgements.
	if v < V5 || len(r.b) == 0 {
		return r.end()
	}
	a.Code = r.code(a.Type)
	if len(r.b) > 0 {
		a.properties(&r)
	}
	return r.end()
}

func (a *Ack) properties(r *reader) {
	r.properties(inAck)
	for r.nextProperty() {
		switch r.id {
		case propReason:
			a.Reason = r.copyString(r.val)
		case propUser:
			a.User = r.user(a.User)
		}
	}
}

// code reads a reason code and checks that it is valid in a packet of type t.
func (r *reader) code(t Type) ReasonCode {
	c := ReasonCode(r.uint8())
	if r.err == nil && !c.allowedIn(t) {
		// [MQTT-3.4.2-1] and its equivalents for other packets
		r.fail(protocolError("invalid reason code for this packet type"))
	}
	return c
}

// Append appends the encoded packet in its shortest form. It does not allocate if dst has enough
// capacity.
func (a *Ack) Append(dst []byte, v Version) []byte {
	props := a.Reason != "" || len(a.User) > 0
	if v < V5 || (a.Code == Success && !props) { // the common case
		return append(dst, byte(a.Type)<<4|wantFlags(a.Type), 2, byte(a.PacketID>>8), byte(a.PacketID))
	}
	start := len(dst)
	dst = append(dst, byte(a.Type)<<4|wantFlags(a.Type), byte(a.PacketID>>8), byte(a.PacketID), byte(a.Code))
	if props {
		dst = appendReason(dst, a.Reason, a.User)
	}
	return frame(dst, start)
}

// appendReason appends a property block with the Reason String and the User Properties, which are
// the two properties that every response may contain.
func appendReason(dst []byte, reason string, users []UserProperty) []byte {
	at := len(dst)
	dst = propString(dst, propReason, reason)
	dst = appendUsers(dst, users)
	return insertLength(dst, at)
}
