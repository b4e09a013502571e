package admin

import (
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Seen is a message as it is shown.
type Seen struct {
	Topic    string     `json:"topic"`
	Time     *time.Time `json:"time,omitempty" doc:"When the message came, where that is known."`
	QoS      byte       `json:"qos"`
	Retained bool       `json:"retained"`
	Size     int        `json:"size" doc:"Bytes of the payload."`
	Payload  *string    `json:"payload,omitempty" doc:"The first 4096 bytes. Only operators get it."`
	Encoding string     `json:"encoding,omitempty" enum:"text,hex" doc:"What payload is written in: hex when it is no text."`
	Expires  *time.Time `json:"expires,omitempty"`
}

// mostShown is how many bytes of a payload are shown.
const mostShown = 4096

// seenOf copies what is shown of a message. at is when it came; zero: that is not known.
func seenOf(rec *store.Record, at time.Time) Seen {
	s := Seen{Topic: strings.Clone(rec.Topic), QoS: rec.QoS, Retained: rec.Retain, Size: len(rec.Payload)}
	if at.IsZero() && rec.Order.Time != 0 {
		at = time.UnixMilli(rec.Order.Time)
	}
	if !at.IsZero() {
		s.Time = &at
	}
	if rec.Expires != 0 {
		s.Expires = new(time.UnixMilli(rec.Expires))
	}
	text, encoding := showPayload(rec.Payload)
	s.Payload, s.Encoding = &text, encoding
	return s
}

// showPayload returns the beginning of a payload as text, or in hexadecimal when it is none.
func showPayload(b []byte) (text, encoding string) {
	whole := len(b) <= mostShown
	b = b[:min(len(b), mostShown)]
	shown := string(b)
	if !whole { // the last character may be cut
		for i := 0; i < utf8.UTFMax && shown != "" && !utf8.ValidString(shown[max(0, len(shown)-utf8.UTFMax):]); i++ {
			shown = shown[:len(shown)-1]
		}
	}
	if utf8.ValidString(shown) && !strings.ContainsFunc(shown, func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }) {
		return shown, "text"
	}
	return hex.EncodeToString(b), "hex"
}

func sorted(m map[string]string) []string { return slices.Sorted(maps.Keys(m)) }
