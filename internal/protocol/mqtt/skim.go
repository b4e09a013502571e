package mqtt

import "encoding/binary"

// Skimmer extracts the topic, the packet ID and the topic alias from a PUBLISH that is too large to
// buffer. It takes the body in pieces of any size, and keeps nothing else. The properties can be as
// large as the packet, and the alias can be the last of them, so they are not buffered either.
type Skimmer struct {
	version Version
	header  Header

	step  skimStep
	pos   int    // the number of bytes of the body that have been consumed
	start int    // the offset in the body of the field that step reads
	size  int    // the size of that field
	field []byte // the bytes of that field so far
	end   int    // the offset at which the properties end, or the body until that is known

	strings int    // the strings that remain of the current property
	head    []byte // the encoded topic and packet ID
	alias   []byte // the encoded Topic Alias property, or nil
}

// skimStep names the field that a Skimmer reads next.
type skimStep byte

const (
	skimTopicLength skimStep = iota
	skimTopic                // with its length and the packet ID
	skimPropertyLength
	skimPropertyID
	skimStringLength
	skimAlias // with its identifier
	skimDone
)

// NewSkimmer returns a Skimmer for the PUBLISH with the given header.
func NewSkimmer(v Version, h Header) *Skimmer {
	return &Skimmer{version: v, header: h, size: 2, end: h.Length}
}

// Feed consumes the next piece of the body. As soon as it has enough, it returns the packet without
// its payload and its other properties, and must not be called again. Any error is an *Error. The
// values of the other properties are not validated.
func (s *Skimmer) Feed(b []byte) (*Publish, error) {
	for s.step != skimDone {
		if s.start+s.size > s.end {
			return nil, malformed("a field is truncated")
		}
		ignored := min(max(s.start-s.pos, 0), len(b))
		kept := min(s.size-len(s.field), len(b)-ignored)
		s.field = append(s.field, b[ignored:ignored+kept]...)
		s.pos, b = s.pos+ignored+kept, b[ignored+kept:]
		if len(s.field) < s.size {
			return nil, nil
		}
		if err := s.endField(); err != nil {
			return nil, err
		}
	}

	if s.version >= V5 {
		s.head = append(append(s.head, byte(len(s.alias))), s.alias...)
	}
	p := new(Publish)
	if err := p.Decode(s.version, s.header.Flags, s.head); err != nil {
		return nil, err
	}
	return p, nil
}

// PayloadSize returns the size of the payload in bytes, once Feed has returned the packet.
func (s *Skimmer) PayloadSize() int { return s.header.Length - s.start }

// endField chooses the next field, or extends the current one.
func (s *Skimmer) endField() error {
	switch s.step {
	case skimTopicLength:
		s.step, s.size = skimTopic, 2+int(binary.BigEndian.Uint16(s.field))
		if s.header.Flags>>1&3 > 0 {
			s.size += 2
		}
	case skimTopic:
		s.head, s.field = s.field, nil
		if s.version < V5 {
			s.expect(skimDone, 0, 0)
		} else {
			s.expect(skimPropertyLength, 0, 1)
		}
	case skimPropertyLength:
		return s.beginProperties()
	case skimPropertyID:
		return s.beginProperty(property(s.field[0]))
	case skimStringLength:
		length := int(binary.BigEndian.Uint16(s.field))
		s.strings--
		if s.strings > 0 {
			s.expect(skimStringLength, length, 2)
		} else {
			s.endProperty(length)
		}
	default:
		s.alias, s.field = s.field, nil
		s.endProperty(0)
	}
	return nil
}

// expect begins a field of the given size, which follows the current one after a gap.
func (s *Skimmer) expect(step skimStep, gap, size int) {
	s.step, s.start, s.size, s.field = step, s.pos+gap, size, s.field[:0]
}

func (s *Skimmer) beginProperties() error {
	const maxVarint = 4
	if s.field[s.size-1] >= 0x80 && s.size < maxVarint {
		s.size++
		return nil
	}
	r := newReader(s.field)
	s.end = s.pos + int(r.varint())
	if r.err == nil && s.end > s.header.Length {
		return malformed("property length exceeds the size of the packet")
	}
	s.endProperty(0)
	return r.err
}

func (s *Skimmer) beginProperty(id property) error {
	switch id {
	case propTopicAlias:
		s.step, s.size = skimAlias, 3
	case propPayloadFormat:
		s.endProperty(1)
	case propMessageExpiry:
		s.endProperty(4)
	case propContentType, propResponseTopic, propCorrelationData:
		s.strings = 1
		s.expect(skimStringLength, 0, 2)
	case propUser:
		s.strings = 2
		s.expect(skimStringLength, 0, 2)
	default:
		return malformed("a property is not allowed in a PUBLISH from a client")
	}
	return nil
}

// endProperty continues after the remaining bytes of the current property.
func (s *Skimmer) endProperty(remaining int) {
	if s.pos+remaining == s.end {
		s.expect(skimDone, remaining, 0)
	} else {
		s.expect(skimPropertyID, remaining, 1)
	}
}
