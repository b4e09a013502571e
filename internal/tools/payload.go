package tools

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

var errTooLarge = fmt.Errorf("the message is larger than the %d bytes that MQTT allows; send it in parts", mqtt.MaxLength)

// payloadBuffer collects a payload of unknown size. Unlike bytes.Buffer, it never copies its
// contents to grow, so refusing an endless input takes no more memory than the largest message.
type payloadBuffer struct {
	parts [][]byte
	size  int
}

// Write implements io.Writer.
func (b *payloadBuffer) Write(p []byte) (int, error) {
	if b.size+len(p) > mqtt.MaxLength {
		return 0, errTooLarge
	}
	b.parts, b.size = append(b.parts, bytes.Clone(p)), b.size+len(p)
	return len(p), nil
}

// readPayload returns the payload of every source except -l.
func (o *options) readPayload() (payload []byte, err error) {
	var text string // mosquitto's message for an error
	switch o.source {
	case fromStdin:
		text = "Error loading input from stdin.\n"
		payload, err = readStream(o.Stdin)
		if err == nil && len(payload) == 0 && o.Mosquitto {
			return nil, badSetup("Error: Zero length input.\n"+text, nil)
		}
	case fromFile:
		text = fmt.Sprintf("Error: Unable to open file \"%[1]s\".\nError loading input file \"%[1]s\".\n", o.message)
		payload, err = readFile(o.message)
	default:
		return []byte(o.message), nil
	}

	switch {
	case errors.Is(err, errTooLarge):
		return nil, badSetup("", errTooLarge)
	case err != nil:
		return nil, badSetup(text, err)
	}
	return payload, nil
}

func readFile(path string) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
		if info.Size() > mqtt.MaxLength {
			return nil, errTooLarge
		}
		return os.ReadFile(path) //nolint:gosec // the user chose the path
	}

	f, err := os.Open(path) //nolint:gosec // the user chose the path
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // read-only
	return readStream(f)
}

func readStream(in io.Reader) ([]byte, error) {
	var b payloadBuffer
	if _, err := io.Copy(&b, in); err != nil {
		return nil, err
	}
	return bytes.Join(b.parts, nil), nil
}

// readLine is like in.ReadBytes, but refuses a line that is too long for a message.
func readLine(in *bufio.Reader) ([]byte, error) {
	var b payloadBuffer
	for {
		part, err := in.ReadSlice('\n')
		isLast := !errors.Is(err, bufio.ErrBufferFull)
		if isLast && b.size == 0 { // most lines need only one copy
			return bytes.Clone(part), err
		}
		if _, err := b.Write(part); err != nil {
			return nil, badSetup("", err)
		}
		if isLast {
			return bytes.Join(b.parts, nil), err
		}
	}
}

// lines returns an iterator over the lines of standard input, without their line endings.
func (o *options) lines() iter.Seq2[[]byte, error] {
	ending := "\r\n"
	if o.Mosquitto {
		ending = "\n"
	}
	return func(yield func([]byte, error) bool) {
		lines := bufio.NewReader(o.Stdin)
		for {
			line, err := readLine(lines)
			if err != nil && !errors.Is(err, io.EOF) {
				yield(nil, err)
				return
			}
			if (len(line) > 0 && !yield(bytes.TrimRight(line, ending), nil)) || err != nil {
				return
			}
		}
	}
}
