package mqtt

import (
	"math"
	"slices"
)

// Properties are the message properties that a server forwards unaltered. Publish.Forward and
// Will.Forward hold them in wire format.
type Properties struct {
	HasPayloadFormat bool
	PayloadFormat    byte   // 1 if the payload is UTF-8 text
	ContentType      []byte // nil when absent
	ResponseTopic    []byte // nil when absent
	CorrelationData  []byte // nil when absent
	User             []UserProperty
}

// Decode decodes properties from their wire format. The slices in p alias forward, and the capacity
// of p.User is reused. Any error is an *Error, and means that forward was not produced by
// Publish.Decode or Append.
func (p *Properties) Decode(forward []byte) error {
	*p = Properties{User: reuse(p.User)}
	// The packet's budget has already limited the properties. It depended on the size of the
	// payload too, so a budget for forward alone would reject messages that were accepted.
	r := reader{b: forward, budget: math.MaxInt}
	r.beginBlock(forward, nil, inForward)
	for r.nextProperty() {
		p.set(&r)
	}
	return r.end()
}

// ExceedsBudget reports whether p, decoded from forward, has too many user properties for a packet
// that contains nothing else. See allowance.
func (p *Properties) ExceedsBudget(forward []byte) bool {
	return len(p.User)*userSize > newReader(forward).budget
}

// set stores the property that r has just read.
func (p *Properties) set(r *reader) {
	switch r.id {
	case propPayloadFormat:
		p.HasPayloadFormat, p.PayloadFormat = true, byte(r.num)
	case propContentType:
		p.ContentType = r.val
	case propResponseTopic:
		p.ResponseTopic = r.val
	case propCorrelationData:
		p.CorrelationData = r.val
	case propUser:
		p.User = r.user(p.User)
	}
}

// Append appends the properties in wire format, as they are stored in Publish.Forward.
func (p *Properties) Append(dst []byte) []byte {
	if p.HasPayloadFormat {
		dst = propBool(dst, propPayloadFormat, p.PayloadFormat != 0)
	}
	dst = propBytes(dst, propContentType, p.ContentType)
	dst = propBytes(dst, propResponseTopic, p.ResponseTopic)
	dst = propBytes(dst, propCorrelationData, p.CorrelationData)
	return appendUsers(dst, p.User)
}

// AppendUserProperty appends one user property in the format of Publish.Forward. Both strings must
// be valid in MQTT.
func AppendUserProperty(dst []byte, key, value string) []byte {
	return appendString(appendString(append(dst, byte(propUser)), key), value)
}

// AppendForwardExcept appends the properties in forward, in their order, except for the user
// properties whose keys satisfy omit. It stops at the first malformed property.
func AppendForwardExcept(dst, forward []byte, omit func(key []byte) bool) []byte {
	r := newReader(forward)
	r.beginBlock(forward, nil, inForward)
	for r.nextProperty() {
		if r.id != propUser || !omit(r.key) {
			from, to := r.lastPropertySpan()
			dst = append(dst, forward[from:to]...)
		}
	}
	return dst
}

// forwarder collects the forwarded properties from a property block. As long as they are
// contiguous, out is a subslice of the block. After the first gap, they are copied into buf.
type forwarder struct {
	out      []byte
	from, to int // bounds of out within the block
	buf      []byte
	copied   bool
}

// add collects the property that r has just read.
func (f *forwarder) add(r *reader) {
	from, to := r.lastPropertySpan()
	switch {
	case f.out == nil:
		f.from = from
		f.out = r.block[from:to:to]
	case !f.copied && from == f.to:
		f.out = r.block[f.from:to:to]
	default:
		f.startCopy(r)
		f.buf = append(f.buf, r.block[from:to]...)
		f.out = slices.Clip(f.buf)
	}
	f.to = to
}

// startCopy copies the properties collected so far into buf, unless that has already happened.
func (f *forwarder) startCopy(r *reader) {
	if f.copied || !r.charge(len(r.block)) {
		return
	}
	f.copied = true
	if cap(f.buf) < len(r.block) {
		f.buf = make([]byte, 0, len(r.block))
	}
	f.buf = append(f.buf[:0], f.out...)
}
