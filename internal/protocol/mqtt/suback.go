package mqtt

// Decode decodes a SUBACK or UNSUBACK packet. The caller must set s.Type first. Any error is an
// *Error, and leaves the packet's fields undefined.
func (s *Suback) Decode(v Version, flags byte, body []byte) error {
	*s = Suback{Type: s.Type, Codes: reuse(s.Codes), User: reuse(s.User)}
	if s.Type != SUBACK && s.Type != UNSUBACK {
		return protocolError("packet is neither SUBACK nor UNSUBACK")
	}
	if err := checkVersionFlags(s.Type, v, flags); err != nil {
		return err
	}
	r := newReader(body)
	s.PacketID = r.packetID()
	if v >= V5 {
		s.properties(&r)
	}
	if v < V5 && s.Type == UNSUBACK {
		return r.end()
	}
	s.codes(&r, v)
	return r.err
}

func (s *Suback) properties(r *reader) {
	r.properties(inSuback)
	for r.nextProperty() {
		switch r.id {
		case propReason:
			s.Reason = r.copyString(r.val)
		case propUser:
			s.User = r.user(s.User)
		}
	}
}

func (s *Suback) codes(r *reader, v Version) {
	if r.err == nil && len(r.b) == 0 {
		// There is one reason code per filter, and at least one filter [MQTT-3.8.4-6].
		r.fail(protocolError("no reason codes"))
	}
	if !r.charge(len(r.b)) {
		return
	}
	if n := len(r.b); n > cap(s.Codes) {
		s.Codes = make([]ReasonCode, 0, n)
	}
	for len(r.b) > 0 {
		c := r.code(s.Type) // [MQTT-3.9.3-2] [MQTT-3.11.3-2]
		if v < V5 && c > UnspecifiedError && r.err == nil {
			r.fail(malformed("invalid return code in SUBACK")) // 3.1.1: [MQTT-3.9.3-2]
		}
		s.Codes = append(s.Codes, c)
	}
}

// Append appends the encoded packet. It does not allocate if dst has enough capacity.
func (s *Suback) Append(dst []byte, v Version) []byte {
	start := len(dst)
	dst = append(dst, byte(s.Type)<<4)
	dst = appendUint16(dst, s.PacketID)
	switch {
	case v >= V5:
		dst = appendReason(dst, s.Reason, s.User)
	case s.Type == UNSUBACK:
		return frame(dst, start)
	}
	for _, c := range s.Codes {
		if v < V5 && c >= UnspecifiedError {
			// 3.1.1: [MQTT-3.9.3-2]. MQTT 3.1 defines no failure code, so its clients get the 3.1.1
			// code too.
			c = UnspecifiedError
		}
		dst = append(dst, byte(c))
	}
	return frame(dst, start)
}
