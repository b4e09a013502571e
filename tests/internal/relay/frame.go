package relay

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"io"
	"slices"
)

// frame is one frame of RocketMQ's remoting protocol (class RemotingCommand). A node's requests
// have a binary header, and responses have either a binary or a JSON header:
//
//	length(4) type(1) header length(3) code(2) language(1) version(2) id(4) ...
//	length(4) type(1) header length(3) {"code":...,"opaque":id,...}
type frame []byte

const (
	lengthSize = 4
	prefixSize = 8
	binarySize = prefixSize + 2 + 1 + 2 + 4
)

func (f frame) isBinary() bool { return len(f) >= binarySize && f[4] == 1 }

// id returns the number that matches a response to its request. It is never 0 in a valid frame.
func (f frame) id() uint32 {
	if f.isBinary() {
		return binary.BigEndian.Uint32(f[binarySize-4:])
	}
	var header struct{ Opaque uint32 }
	if end := prefixSize + int(binary.BigEndian.Uint32(f[4:])&(1<<24-1)); end <= len(f) {
		_ = json.Unmarshal(f[prefixSize:end], &header)
	}
	return header.Opaque
}

// isSend reports whether f is a SEND_MESSAGE, SEND_MESSAGE_V2 or SEND_BATCH_MESSAGE request.
func (f frame) isSend() bool {
	return f.isBinary() && slices.Contains([]uint16{10, 310, 320}, binary.BigEndian.Uint16(f[prefixSize:]))
}

// isPull reports whether f is a PULL_MESSAGE request.
func (f frame) isPull() bool      { return f.hasCode(11) }
func (f frame) isMaxOffset() bool { return f.hasCode(30) }

func (f frame) hasCode(code uint16) bool {
	return f.isBinary() && binary.BigEndian.Uint16(f[prefixSize:]) == code
}

func (f frame) names(topic string) bool { return bytes.Contains(f, []byte(topic)) }

type frameReader struct{ *bufio.Reader }

func newFrameReader(r io.Reader) frameReader { return frameReader{bufio.NewReaderSize(r, 64<<10)} }

// readBatch waits for one frame, and returns it along with any other complete frames that have
// already arrived. An injected delay then applies once per batch, and does not limit the number of
// frames per second.
func (r frameReader) readBatch() ([]frame, error) {
	var batch []frame
	for len(batch) == 0 || r.Buffered() >= lengthSize {
		length, err := r.Peek(lengthSize)
		if err != nil {
			return nil, err
		}
		size := max(prefixSize, lengthSize+int(binary.BigEndian.Uint32(length)))
		if len(batch) > 0 && size > r.Buffered() {
			break
		}
		f := make(frame, size)
		if _, err := io.ReadFull(r, f); err != nil {
			return nil, err
		}
		batch = append(batch, f)
	}
	return batch, nil
}
