package exportfile

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"hash"
	"io"
)

// Writer writes a file. K identifies a message in the source, so that a message that is pending for
// many sessions is written once. After an error, all methods do nothing and return that error.
type Writer[K comparable] struct {
	// MaxIDs is the number of messages that the Writer remembers, at most MaxMessageID. A message
	// that it has forgotten appears in the file twice.
	MaxIDs int

	out *bufio.Writer
	sum hash.Hash
	enc *json.Encoder
	ids map[K]int
	err error
}

// NewWriter begins a file. It fills in the format of h, and the version if that is not set.
func NewWriter[K comparable](w io.Writer, h Header) *Writer[K] {
	fw := &Writer[K]{MaxIDs: MaxMessageID, out: bufio.NewWriterSize(w, 64<<10), sum: sha256.New(), ids: map[K]int{}}
	fw.enc = json.NewEncoder(io.MultiWriter(fw.out, fw.sum))
	fw.enc.SetEscapeHTML(false)
	h.Format, h.Version = Format, max(h.Version, Version)
	fw.err = fw.enc.Encode(h)
	return fw
}

// Write writes a record other than a Message or the End.
func (w *Writer[K]) Write(r Record) error {
	if w.err == nil {
		w.err = w.enc.Encode(&r)
	}
	return w.err
}

// WritePending writes a delivery of the message with the given key. If the file does not define
// that message yet, it calls load and writes the message first. An error from load is returned, but
// does not affect the Writer.
func (w *Writer[K]) WritePending(p Pending, key K, load func() (Content, error)) error {
	p.Message = w.ids[key]
	if p.Message == 0 {
		c, err := load()
		if err != nil {
			return err
		}
		if len(w.ids) >= w.MaxIDs {
			clear(w.ids)
		}
		p.Message = len(w.ids) + 1
		w.ids[key] = p.Message
		if err := w.Write(Record{Message: &Message{ID: p.Message, Content: c}}); err != nil {
			return err
		}
	}
	return w.Write(Record{Pending: &p})
}

// LeaveOut writes a LeftOut record.
func (w *Writer[K]) LeaveOut(what, name, reason string) error {
	return w.Write(Record{LeftOut: &LeftOut{What: what, Name: name, Reason: reason}})
}

// Flush writes the buffered records to the underlying writer.
func (w *Writer[K]) Flush() error {
	if w.err == nil {
		w.err = w.out.Flush()
	}
	return w.err
}

// Finish writes the trailer, which marks the file as complete.
func (w *Writer[K]) Finish() error {
	if err := w.Write(Record{End: &End{SHA256: hex.EncodeToString(w.sum.Sum(nil))}}); err != nil {
		return err
	}
	return w.Flush()
}
