package systemlog

import (
	"encoding/base64"
	"encoding/binary"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// The body of a message consists of any number of records, each prefixed with its length as a
// varint.

// appendRecord appends a length-prefixed record to a message body.
func appendRecord(body, record []byte) []byte {
	return append(binary.AppendUvarint(body, uint64(len(record))), record...)
}

// eachRecord calls f for each record in a message body, and reports whether the body is well
// formed. It stops at the first malformed record.
func eachRecord(body []byte, f func(record []byte)) bool {
	for len(body) > 0 {
		n, size := binary.Uvarint(body)
		if size <= 0 || n > uint64(len(body)-size) {
			return false
		}
		f(body[size:][:n:n])
		body = body[size:][n:]
	}
	return true
}

// The annotations of a message's records are in one property, which older versions ignore. They are
// laid out like the records, one for each, and encoded in base64.
const (
	propAnnotations = "mqttAnnotations"
	// maxAnnotations limits their total size in bytes, because properties are limited to 32 KiB.
	maxAnnotations = 12 << 10
)

// appendAnnotations appends the property for a batch, unless no record has an annotation.
func appendAnnotations(props []byte, batch []Record) ([]byte, error) {
	if !slices.ContainsFunc(batch, func(r Record) bool { return len(r.Annotation) > 0 }) {
		return props, nil
	}
	var all []byte
	for i := range batch {
		all = appendRecord(all, batch[i].Annotation)
	}
	return message.AppendProperty(props, propAnnotations, base64.StdEncoding.AppendEncode(nil, all))
}

// annotate sets the annotations of the entries of one message, which has the given properties. It
// ignores a property that does not have exactly one annotation for each entry.
func annotate(entries []view.Entry, props []byte) {
	value, _ := message.Property(props, propAnnotations)
	all, err := base64.StdEncoding.AppendDecode(nil, value)
	n := 0
	if err != nil || !eachRecord(all, func([]byte) { n++ }) || n != len(entries) {
		return
	}
	eachRecord(all, func(annotation []byte) { entries[0].Annotation, entries = annotation, entries[1:] })
}
