package testkit

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
)

// AppendStored appends a message in the broker's V1 storage format. at is the store time in Unix
// milliseconds.
func AppendStored(dst []byte, topic string, offset int, at int64, e message.BatchEntry) []byte {
	return (&Sent{Raw: e, At: at}).appendStored(dst, topic, offset)
}

func (m *Sent) appendStored(dst []byte, topic string, offset int) []byte {
	e, at := m.Raw, m.At
	be := binary.BigEndian
	b := be.AppendUint32(dst, 0) // the size, which is set below
	b = be.AppendUint32(b, 0xDAA320A7)
	b = be.AppendUint32(b, crc32.ChecksumIEEE(e.Body)&0x7fffffff)
	b = append(b, make([]byte, 8)...) // queue ID, flag
	b = be.AppendUint64(b, uint64(offset))
	b = be.AppendUint64(b, uint64(cmp.Or(m.Physical, at)))
	b = append(b, make([]byte, 4)...) // system flags
	b = be.AppendUint64(b, uint64(m.Born))
	b = append(b, make([]byte, 8)...) // born host
	b = be.AppendUint64(b, uint64(at))
	// Store host, reconsume times, prepared transaction offset.
	b = append(b, make([]byte, 8+4+8)...)
	b = append(be.AppendUint32(b, uint32(len(e.Body))), e.Body...)
	b = append(append(b, byte(len(topic))), topic...)
	b = append(be.AppendUint16(b, uint16(len(e.Properties))), e.Properties...)
	be.PutUint32(b[len(dst):], uint32(len(b)-len(dst)))
	return b
}
