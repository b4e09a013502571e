package peers

import (
	"encoding/binary"
	"encoding/json"
	"time"

	"github.com/klauspost/compress/snappy"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

// header begins each frame, and is followed by JSON in Snappy's block format. It lets a node skip
// the answers for other nodes without decoding them.
type header struct {
	Kind kind
	From uint64 // the sender's instance
	To   uint64 // in an answer, the instance that asked
	ID   uint64 // increases with each announcement and request; an answer repeats it
}

type kind uint8

const (
	kindAnnouncement kind = 1
	kindRequest      kind = 2
	kindAnswer       kind = 3
)

// maxBytes limits the JSON in a frame.
func (k kind) maxBytes() int {
	switch k {
	case kindAnnouncement:
		return 32 << 10
	case kindRequest:
		return maxInputBytes + 64<<10
	default:
		return maxAnswerBytes
	}
}

const (
	maxInputBytes  = 192 << 10 // A client ID and a topic can have 64 KiB each.
	maxAnswerBytes = 1 << 20
)

type announcementBody struct {
	Node   uint64          `json:"node"`
	Clock  time.Duration   `json:"clock"`
	Last   bool            `json:"last,omitempty"`
	Status json.RawMessage `json:"status"`
}

type requestBody struct {
	// Deadlines lists the instances that are asked, each with the deadline on its own clock.
	Deadlines map[uint64]time.Duration `json:"deadlines"`
	Operation string                   `json:"operation"`
	Input     json.RawMessage          `json:"input"`

	User    string        `json:"user,omitempty"`
	Role    operator.Role `json:"role"`
	Address string        `json:"address,omitempty"`
	Via     string        `json:"via"`
}

// answerBody is empty while the operation is still running.
type answerBody struct {
	Output  json.RawMessage `json:"output,omitempty"`
	Failure *Failure        `json:"failure,omitempty"`
}

// encodeFrame returns nil if the body is too large or has no JSON form.
func encodeFrame(h header, body any) []byte {
	text, err := json.Marshal(body)
	if err != nil || len(text) > h.Kind.maxBytes() {
		return nil
	}
	frame, _ := binary.Append(nil, binary.BigEndian, h) // A header has a fixed size.
	return append(frame, snappy.Encode(nil, text)...)
}

func parseFrame(frame []byte) (h header, body []byte, ok bool) {
	n, err := binary.Decode(frame, binary.BigEndian, &h)
	return h, frame[n:], err == nil
}

func decodeBody(h header, body []byte, into any) bool {
	if size, err := snappy.DecodedLen(body); err != nil || size > h.Kind.maxBytes() {
		return false
	}
	text, err := snappy.Decode(nil, body)
	return err == nil && json.Unmarshal(text, into) == nil
}
