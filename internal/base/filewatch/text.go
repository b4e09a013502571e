package filewatch

import (
	"bytes"

	"github.com/rocketmqtt/rocketmqtt/internal/base/textfile"
)

// AddText is like Add for one text file, which it converts to UTF-8. read returns the file's
// contents. The file can be so large that a script appends to it during every read.
func (w *Watcher) AddText(path string, read func() ([]byte, error), apply func(text []byte) error) error {
	return w.addAppendable(path, read, func(b []byte) error {
		text, err := textfile.Decode(path, b)
		if err != nil {
			return err
		}
		return apply(text)
	})
}

func (w *Watcher) addAppendable(path string, read func() ([]byte, error), apply func([]byte) error) error {
	s := &set{paths: func() []string { return []string{path} }}
	s.read = func() reading {
		b, err := read()
		return reading{
			apply:   func() error { return apply(b) },
			err:     err,
			confirm: func() bool { return err == nil && s.files[0].confirm(b, read) },
		}
	}
	return w.add(s)
}

// confirm reports whether b, which has just been read while the file was growing, is a complete
// version of it. That is so if the writer has closed the file at this size, and a second read
// begins with the same bytes. The second read rules out a mixture of two versions.
func (f *file) confirm(b []byte, read func() ([]byte, error)) bool {
	info, size := stat(f.path), int64(len(b))
	if f.writer != closed || info == nil || info.Size() != size || f.seen == nil || size <= f.seen.Size() {
		return false
	}
	again, err := read()
	return err == nil && bytes.HasPrefix(again, b)
}
