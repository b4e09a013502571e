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

// Seen is a message prepared for display.
type Seen struct {
	Topic    string     `json:"topic"`
	Time     *time.Time `json:"time,omitempty" doc:"When the message arrived, if known."`
	QoS      byte       `json:"qos"`
	Retained bool       `json:"retained"`
	Size     int        `json:"size" doc:"The size of the payload in bytes."`
	Payload  *string    `json:"payload,omitempty" doc:"The first 4096 bytes of the payload. Only returned to operators."`
	Encoding string     `json:"encoding,omitempty" enum:"text,hex" doc:"The encoding of payload, which is hex for binary data."`
	Expires  *time.Time `json:"expires,omitempty"`
}

// maxShownPayload is the number of payload bytes that are shown.
const maxShownPayload = 4096

// seenOf copies a record for display. at is when the message arrived, or zero if that is unknown.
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

// showPayload returns the beginning of a payload as text, or in hexadecimal if it is binary.
func showPayload(b []byte) (text, encoding string) {
	complete := len(b) <= maxShownPayload
	b = b[:min(len(b), maxShownPayload)]
	shown := string(b)
	if !complete { // truncation may have split the last character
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
