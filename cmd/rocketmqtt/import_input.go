package main

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/textfile"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/dynsec"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/mosquittodb"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/userfile"
	"github.com/rocketmqtt/rocketmqtt/internal/store/backup"
)

const (
	startBytes = 4096 // enough to recognize each format
	gzipMagic  = "\x1f\x8b"
)

// open returns the uncompressed input in a form that can be read more than once, if it has a known
// format. saved is when the input was last modified, if it is a file.
func (c *importCommand) open() (file *io.SectionReader, saved time.Time, err error) {
	f := os.Stdin
	if c.File != "-" {
		f, err = os.Open(c.File)
		if err != nil {
			return nil, saved, errors.Unwrap(err) // the caller adds the name
		}
		c.opened = append(c.opened, f)
	}

	var in io.Reader = f
	info, err := f.Stat()
	switch {
	case err != nil:
		return nil, saved, err
	case info.IsDir():
		return nil, saved, errors.New("this is a directory; name the file in it")
	case info.Mode().IsRegular():
		file, saved = io.NewSectionReader(f, 0, info.Size()), info.ModTime()
		if start := startOf(file); !bytes.HasPrefix(start, []byte(gzipMagic)) {
			return file, saved, checkFormat(start)
		}
		in = file
	}

	file, err = c.copyStream(bufio.NewReaderSize(in, startBytes))
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("the compressed file is truncated")
	}
	return file, saved, err
}

// copyStream copies a pipe or a compressed file, once its first bytes have shown a known format.
func (c *importCommand) copyStream(in *bufio.Reader) (*io.SectionReader, error) {
	magic, _ := in.Peek(len(gzipMagic)) // the next read repeats an error
	if string(magic) == gzipMagic {
		unzipped, err := gzip.NewReader(in)
		if err != nil {
			return nil, err
		}
		in = bufio.NewReaderSize(unzipped, startBytes)
	}

	start, err := in.Peek(startBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if err := checkFormat(start); err != nil {
		return nil, err
	}

	var rest io.Reader = in
	if isSecurityFile(start) {
		rest = io.LimitReader(in, dynsec.MaxBytes+1) // importSecurity refuses that size
	}
	return c.spool(func(w io.Writer) error { _, err := io.Copy(w, rest); return err })
}

func isSecurityFile(start []byte) bool { return dynsec.Matches(start) && !exportfile.Matches(start) }

// checkFormat returns an error unless a file that begins with these bytes can be imported.
func checkFormat(start []byte) error {
	switch {
	case len(start) == 0:
		return errors.New("the file is empty")
	case isSecurityFile(start), mosquittodb.Matches(start):
		return nil
	case userfile.Matches(start):
		return errors.New("this is a list of users; import it into a running broker with rocketmqtt users import")
	case textfile.CheckPasted(start) != nil:
		return textfile.CheckPasted(start)
	case !exportfile.Matches(start):
		return errors.New("this is not an export, a mosquitto.db or a dynamic-security.json, or it is truncated; " +
			"for the archive of a backup, use rocketmqtt restore")
	}
	return nil
}

// spool returns what write writes, in a temporary file.
func (c *importCommand) spool(write func(io.Writer) error) (*io.SectionReader, error) {
	f, err := transfer.TempFile(os.TempDir())
	if err != nil { // a container may have no writable directory except dataDir
		cfg, _, invalid := c.load()
		if invalid != nil {
			return nil, err
		}
		f, err = transfer.TempFile(cfg.Store.DataDir)
		if err != nil {
			f, err = transfer.TempFile(node.ScratchDir(cfg))
		}
		if err != nil {
			return nil, err
		}
	}
	c.opened = append(c.opened, f)

	w := &spoolWriter{file: f, dir: filepath.Dir(f.Name())}
	if err := write(w); err != nil {
		return nil, err
	}
	return io.NewSectionReader(f, 0, w.size), nil
}

// spoolWriter writes a temporary file. It stops before the disk is full, because a broker may be
// using the same disk.
type spoolWriter struct {
	file io.Writer
	dir  string
	size int64
}

// Write implements io.Writer.
func (w *spoolWriter) Write(p []byte) (int, error) {
	// If a ninth of the file's size stays free, the file has at most 90% of the room.
	more := int64(len(p))
	if backup.CheckSpace(w.dir, more+(w.size+more)/9) != nil {
		return 0, fmt.Errorf("its temporary copy is larger than %s, and may take only 90%% of the free space in %s; "+
			"set TMPDIR to a directory on a larger disk", formatMegabytes(w.size), w.dir)
	}
	n, err := w.file.Write(p)
	w.size += int64(n)
	return n, err
}

// startOf returns the first bytes of a file. Whatever reads the file next reports a read error.
func startOf(file *io.SectionReader) []byte {
	start := make([]byte, startBytes)
	n, _ := file.ReadAt(start, 0)
	return start[:n]
}

// rewound returns a reader for file that is at its beginning.
func rewound(file *io.SectionReader) io.Reader { return io.NewSectionReader(file, 0, file.Size()) }
