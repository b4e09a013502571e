// Package mosquittodb converts mosquitto's persistence file, mosquitto.db, to an export. It reads
// database versions 2 to 6, which covers the releases up to 2.1.
//
// The file is a header and a sequence of chunks, each with a type and a length. mosquitto writes
// all messages first, then each client with references to its queued messages, then the
// subscriptions, and finally references to the retained messages. From version 5 on, a chunk begins
// with a C struct in the writer's layout. Its 64-bit fields have the writer's byte order, and the
// others are big endian.
package mosquittodb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"time"
)

const (
	magic      = "\x00\xb5\x00mosquitto db"
	headerSize = len(magic) + 8 // an unused checksum and the version follow the magic bytes

	oldestVersion = 2
	structVersion = 5 // the first version with structs and MQTT 5 data, from mosquitto 1.6
	newestVersion = 6 // adds the client's user name

	// maxChunk is the size of MQTT's largest packet, plus the publisher's client ID and user name.
	maxChunk = 257 << 20
)

// Chunk types.
const (
	chunkConfig = iota + 1
	chunkMessage
	chunkClientMessage
	chunkRetained
	chunkSubscription
	chunkClient
)

// The states of a client's message that affect the conversion (enum mosquitto_msg_state).
const (
	stateResendPubrel   = 6
	stateWaitForPubcomp = 9
	stateQueued         = 11
)

// Matches reports whether a file that begins with the given bytes is a mosquitto.db.
func Matches(start []byte) bool { return bytes.HasPrefix(start, []byte(magic)) }

// storeID identifies a message. It is only compared, so its byte order does not matter.
type storeID [8]byte

// message is a stored message. Its slices alias the chunk.
type message struct {
	id         storeID
	expires    time.Time
	source     string // the publisher's client ID
	user       string // the publisher's user name
	topic      string
	qos        byte
	retain     bool
	payload    []byte
	properties []byte // without their length
}

// delivery is a reference from a client to a message.
type delivery struct {
	id       storeID
	packetID uint16
	qos      byte
	state    byte
	retain   bool
	incoming bool
}

type clientChunk struct {
	id, user string
	expiry   uint32
	expires  time.Time
}

type subscriptionChunk struct {
	client, filter string
	id             uint32
	qos, options   byte
}

var errShortChunk = errors.New("its fields do not fit its length")

// decoder reads the fields of one chunk. After an error, it returns zero values.
type decoder struct {
	b       []byte
	version uint32
	err     error
}

func (d *decoder) bytes(n int) []byte {
	if n < 0 || n > len(d.b) {
		d.b, d.err = nil, errShortChunk
		return nil
	}
	field := d.b[:n:n]
	d.b = d.b[n:]
	return field
}

func (d *decoder) number(size int) (n uint32) {
	for _, c := range d.bytes(size) {
		n = n<<8 | uint32(c)
	}
	return n
}

func (d *decoder) byte() byte           { return byte(d.number(1)) }
func (d *decoder) length() int          { return int(d.number(2)) }
func (d *decoder) text(size int) string { return string(d.bytes(size)) }

func (d *decoder) id() (id storeID) {
	copy(id[:], d.bytes(len(id)))
	return id
}

// time reads a Unix time in seconds. The file does not state its byte order, but in the wrong order
// a time is absurdly large.
func (d *decoder) time() time.Time {
	const latest = 1 << 37 // the year 6325
	b := d.id()
	seconds := min(binary.LittleEndian.Uint64(b[:]), binary.BigEndian.Uint64(b[:]))
	if seconds == 0 {
		return time.Time{}
	}
	return time.Unix(int64(min(seconds, latest)), 0).UTC()
}

// isAutosave reads the config chunk, and reports whether mosquitto kept running after it wrote the
// file.
func (d *decoder) isAutosave() bool {
	if d.version >= structVersion {
		d.id() // of the last message
	}
	return d.byte() == 0
}

func (d *decoder) message() (m message) {
	m.id = d.id()
	if d.version < structVersion {
		m.source = d.text(d.length())
		if d.version == 4 {
			m.user = d.text(d.length())
			d.bytes(2) // the publisher's port
		}
		d.bytes(4) // two packet IDs
		m.topic, m.qos, m.retain = d.text(d.length()), d.byte(), d.byte() != 0
		m.payload = d.bytes(int(d.number(4)))
		return m
	}
	m.expires = d.time()
	payloadSize := int(d.number(4))
	d.bytes(2) // the publisher's packet ID
	sourceSize, userSize, topicSize := d.length(), d.length(), d.length()
	d.bytes(2) // the publisher's port
	m.qos, m.retain = d.byte(), d.byte() != 0
	m.source, m.user = d.text(sourceSize), d.text(userSize)
	m.topic, m.payload = d.text(topicSize), d.bytes(payloadSize)
	if len(d.b) > 0 { // MQTT's variable byte integer is a Uvarint
		size, n := binary.Uvarint(d.b)
		m.properties = d.b[max(n, 0):]
		if n <= 0 || size != uint64(len(m.properties)) {
			d.err = errShortChunk
		}
	}
	return m
}

// delivery ignores the chunk's only property, the Subscription Identifier, which follows from the
// client's subscriptions.
func (d *decoder) delivery() (client string, m delivery) {
	if d.version < structVersion {
		client, m.id, m.packetID = d.text(d.length()), d.id(), uint16(d.number(2))
		m.qos, m.retain, m.incoming, m.state = d.byte(), d.byte() != 0, d.byte() == 0, d.byte()
		return client, m
	}
	m.id, m.packetID = d.id(), uint16(d.number(2))
	clientSize := d.length()
	m.qos, m.state, m.retain, m.incoming = d.byte(), d.byte(), d.byte()>>4 != 0, d.byte() == 0
	return d.text(clientSize), m
}

func (d *decoder) client() (c clientChunk) {
	if d.version < structVersion {
		return clientChunk{id: d.text(d.length()), expiry: 0xFFFFFFFF}
	}
	c.expires, c.expiry = d.time(), d.number(4)
	d.bytes(2) // the last packet ID
	idSize, userSize := d.length(), 0
	if d.version > structVersion {
		d.bytes(2) // the listener's port
		userSize = d.length()
	}
	d.bytes(len(d.b) - idSize - userSize) // padding, which depends on the architecture
	c.id, c.user = d.text(idSize), d.text(userSize)
	return c
}

func (d *decoder) subscription() (s subscriptionChunk) {
	if d.version < structVersion {
		return subscriptionChunk{client: d.text(d.length()), filter: d.text(d.length()), qos: d.byte()}
	}
	s.id = d.number(4)
	clientSize, filterSize := d.length(), d.length()
	s.qos, s.options = d.byte(), d.byte()
	d.bytes(len(d.b) - clientSize - filterSize) // padding
	s.client, s.filter = d.text(clientSize), d.text(filterSize)
	return s
}
