package mqtt

// Decode decodes a CONNACK packet. For versions before MQTT 5, it converts the return code to the
// equivalent reason code. Any error is an *Error, and leaves the packet's fields undefined.
func (c *Connack) Decode(v Version, flags byte, body []byte) error {
	*c = Connack{User: reuse(c.User)}
	if err := checkVersionFlags(CONNACK, v, flags); err != nil {
		return err
	}
	r := newReader(body)
	ack := r.uint8()
	if ack > 1 && v > V31 { // MQTT 3.1 does not define this byte, and has no Session Present flag.
		r.fail(malformed("reserved connect acknowledge flags are set")) // [MQTT-3.2.2-1]
	}
	c.SessionPresent = ack == 1 && v > V31
	if v >= V5 {
		c.Code = r.code(CONNACK) // [MQTT-3.2.2-8]
		c.properties(&r)
	} else {
		c.Code = r.returnCode()
	}
	if c.SessionPresent && c.Code != Success && r.err == nil {
		// [MQTT-3.2.2-6]; 3.1.1: [MQTT-3.2.2-4]
		r.fail(protocolError("session present is set although the connection is refused"))
	}
	return r.end()
}

func (c *Connack) properties(r *reader) {
	r.properties(inConnack)
	for r.nextProperty() {
		switch r.id {
		case propUser:
			c.User = r.user(c.User)
		case propAuthMethod:
			c.AuthMethod = r.val
		case propAuthData:
			c.AuthData = r.val
		case propAssignedClientID:
			c.AssignedClientID = r.copyString(r.val)
		case propReason:
			c.Reason = r.copyString(r.val)
		case propResponseInfo:
			c.ResponseInformation = r.copyString(r.val)
		case propServerReference:
			c.ServerReference = r.copyString(r.val)
		default:
			c.setNumber(r.id, r.num)
		}
	}
}

// setNumber stores the value of a numeric or boolean property.
func (c *Connack) setNumber(id property, n uint32) {
	switch id {
	case propSessionExpiry:
		c.SessionExpiry = &n
	case propReceiveMaximum:
		c.ReceiveMaximum = new(uint16(n))
	case propMaximumQoS:
		c.MaximumQoS = new(byte(n))
	case propRetainAvailable:
		c.RetainAvailable = new(n != 0)
	case propMaximumPacketSize:
		c.MaximumPacketSize = &n
	case propTopicAliasMaximum:
		c.TopicAliasMaximum = new(uint16(n))
	case propWildcardAvailable:
		c.WildcardAvailable = new(n != 0)
	case propSubscriptionIDs:
		c.SubscriptionIDs = new(n != 0)
	case propSharedAvailable:
		c.SharedAvailable = new(n != 0)
	case propServerKeepAlive:
		c.ServerKeepAlive = new(uint16(n))
	}
}

// Append appends the encoded packet. It does not allocate if dst has enough capacity.
func (c *Connack) Append(dst []byte, v Version) []byte {
	start := len(dst)
	dst = append(dst, byte(CONNACK)<<4)
	if c.SessionPresent && c.Code == Success && v > V31 { // [MQTT-3.2.2-6]
		dst = append(dst, 1)
	} else {
		dst = append(dst, 0)
	}
	if v < V5 {
		return frame(append(dst, c.Code.ReturnCode()), start)
	}
	dst = append(dst, byte(c.Code))
	at := len(dst)
	dst = c.appendNumbers(dst)
	dst = propString(dst, propAssignedClientID, c.AssignedClientID)
	dst = propString(dst, propReason, c.Reason)
	dst = propString(dst, propResponseInfo, c.ResponseInformation)
	dst = propString(dst, propServerReference, c.ServerReference)
	dst = propBytes(dst, propAuthMethod, c.AuthMethod)
	dst = propBytes(dst, propAuthData, c.AuthData)
	dst = appendUsers(dst, c.User)
	dst = insertLength(dst, at)
	return frame(dst, start)
}

func (c *Connack) appendNumbers(dst []byte) []byte {
	if c.SessionExpiry != nil {
		dst = propUint32(dst, propSessionExpiry, *c.SessionExpiry)
	}
	if c.MaximumPacketSize != nil {
		dst = propUint32(dst, propMaximumPacketSize, *c.MaximumPacketSize)
	}
	if c.MaximumQoS != nil {
		dst = propBool(dst, propMaximumQoS, *c.MaximumQoS != 0)
	}
	for _, n := range [...]struct {
		id property
		n  *uint16
	}{
		{propReceiveMaximum, c.ReceiveMaximum},
		{propTopicAliasMaximum, c.TopicAliasMaximum},
		{propServerKeepAlive, c.ServerKeepAlive},
	} {
		if n.n != nil {
			dst = propUint16(dst, n.id, *n.n)
		}
	}
	for _, b := range [...]struct {
		id property
		b  *bool
	}{
		{propRetainAvailable, c.RetainAvailable},
		{propWildcardAvailable, c.WildcardAvailable},
		{propSubscriptionIDs, c.SubscriptionIDs},
		{propSharedAvailable, c.SharedAvailable},
	} {
		if b.b != nil {
			dst = propBool(dst, b.id, *b.b)
		}
	}
	return dst
}
