package minimqtt

import "encoding/binary"

// A payload carries the fields needed to detect loss, duplication, reordering and corruption. The
// columns are offset, size and content:
//
//	 0  4  stream: the messages of one publisher to one topic
//	 4  4  mark: identifies the run, so that stale messages are not counted
//	 8  8  sequence number within the stream, starting at 0
//	16  8  scheduled send time, in nanoseconds on the generator's clock
//	24  8  checksum of the fields above
//	32  -  filler
const (
	offStream = 0
	offMark   = 4
	offSeq    = 8
	offTime   = 16
	offCheck  = 24

	// MinPayload is the minimum payload size in bytes.
	MinPayload = 32
)

// Payload holds the decoded fields of a payload.
type Payload struct {
	Stream uint32
	Mark   uint32
	Seq    uint64
	Time   int64
}

func (p Payload) check() uint64 {
	const odd = 0x9e3779b97f4a7c15
	x := p.Seq*odd ^ uint64(p.Time)
	return (x ^ x>>29 ^ uint64(p.Stream)<<32 ^ uint64(p.Mark)) * odd
}

// Put encodes p at the start of b, which must be at least MinPayload bytes long.
func (p Payload) Put(b []byte) {
	binary.LittleEndian.PutUint32(b[offStream:], p.Stream)
	binary.LittleEndian.PutUint32(b[offMark:], p.Mark)
	binary.LittleEndian.PutUint64(b[offSeq:], p.Seq)
	binary.LittleEndian.PutUint64(b[offTime:], uint64(p.Time))
	binary.LittleEndian.PutUint64(b[offCheck:], p.check())
}

// ReadPayload decodes b and reports whether it is a valid payload.
func ReadPayload(b []byte) (Payload, bool) {
	if len(b) < MinPayload {
		return Payload{}, false
	}
	p := Payload{
		Stream: binary.LittleEndian.Uint32(b[offStream:]),
		Mark:   binary.LittleEndian.Uint32(b[offMark:]),
		Seq:    binary.LittleEndian.Uint64(b[offSeq:]),
		Time:   int64(binary.LittleEndian.Uint64(b[offTime:])),
	}
	return p, binary.LittleEndian.Uint64(b[offCheck:]) == p.check()
}
