package nodelog

import "encoding/binary"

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
