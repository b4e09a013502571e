package backup

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
)

// The ways in which an archive can be invalid.
var (
	ErrForeign   = errors.New("not an archive written by rocketmqtt backup")
	ErrTruncated = errors.New("the archive is truncated")
	ErrDamaged   = errors.New("the archive is damaged")
)

const tarBlock = 512

// Reader reads one archive.
type Reader struct {
	// Manifest is not verified until Verify or Restore has succeeded.
	Manifest Manifest
	// Progress, if not nil, is called with the number of bytes of data files that have been read.
	Progress func(done int64)
	// Lists are checked by Restore and Rehearse, in addition to the store.
	Lists []List
	// CarryOver, if not nil, lets Restore update the verified files in staging from the directory
	// that they are about to replace. It returns the names for Disowned.
	CarryOver func(staging string) (disowned []string, err error)
	// LostRecords is set by Restore and Rehearse. The log lacked that many before the backup.
	LostRecords int64

	source *countingReader // the input, before decompression
	plain  *countingReader
	tar    *tar.Reader
	sums   []byte // the expected content of SHA256SUMS
	done   int64
}

// countingReader counts bytes, and remembers an error so that it is not mistaken for damage.
type countingReader struct {
	r   io.Reader
	n   int64
	err error
}

// Read implements io.Reader.
func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.n += int64(n)
	if err != nil && !errors.Is(err, io.EOF) {
		c.err = err
	}
	return n, err
}

// NewReader reads the manifest of an archive, which may be compressed with gzip.
func NewReader(input io.Reader) (*Reader, error) {
	r := &Reader{source: &countingReader{r: input}}
	buffered := bufio.NewReaderSize(r.source, 256<<10)
	r.plain = &countingReader{r: buffered}
	if magic, _ := buffered.Peek(2); string(magic) == "\x1f\x8b" {
		unzipped, err := gzip.NewReader(buffered)
		if err != nil {
			return nil, r.classify(err)
		}
		r.plain.r = unzipped
	}
	r.tar = tar.NewReader(r.plain)
	h, err := r.tar.Next()
	switch {
	case r.source.err != nil || r.plain.err != nil:
		return nil, r.classify(err)
	case r.plain.n == 0:
		return nil, fmt.Errorf("%w: it is empty", ErrTruncated)
	case err != nil || h.Name != manifestName || h.Size > maxManifestBytes:
		return nil, fmt.Errorf("%w: it does not begin with %s; decompress it first unless it uses gzip, "+
			"and use rocketmqtt import for an export or a mosquitto.db", ErrForeign, manifestName)
	}
	return r, r.readManifest()
}

func (r *Reader) readManifest() error {
	text, err := io.ReadAll(r.tar)
	if err != nil {
		return r.classify(err)
	}
	sum := sha256.Sum256(text)
	r.sums = appendSum(nil, sum[:], manifestName)
	err = json.Unmarshal(text, &r.Manifest)
	switch m := &r.Manifest; {
	case m.Format > format:
		return fmt.Errorf("the archive has format %d, but this program reads format %d; use the version that wrote it, %.80q",
			m.Format, format, m.Version)
	case err != nil || m.Format != format || m.Bytes < 0:
		return fmt.Errorf("%w: %s is malformed", ErrDamaged, manifestName)
	}
	return nil
}

// classify explains an error from reading the archive.
func (r *Reader) classify(err error) error {
	switch {
	case r.source.err != nil:
		return r.source.err
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("%w: it ends after %d bytes", ErrTruncated, r.source.n)
	}
	return fmt.Errorf("%w: %w", ErrDamaged, err)
}

// Verify reads the rest of the archive, and checks that it is complete and matches its checksums.
func (r *Reader) Verify() error {
	return r.each(func(_ string, _ int64, content io.Reader) error {
		_, err := io.Copy(io.Discard, content)
		return err
	})
}

// each passes every data file to visit, which must read all of it. The names are safe to use, but
// the contents are verified only once each has returned nil.
func (r *Reader) each(visit func(name string, size int64, content io.Reader) error) error {
	seen := map[string]bool{}
	for {
		h, err := r.tar.Next()
		if err != nil {
			return r.classify(err)
		}
		if h.Name == sumsName {
			return r.finish(h.Size)
		}
		name, isData := strings.CutPrefix(h.Name, dataPrefix)
		switch {
		case !isData || !isValidName(name) || seen[name]:
			return fmt.Errorf("%w: the member name %.200q is not allowed", ErrDamaged, h.Name)
		case h.Typeflag != tar.TypeReg || isSparse(h):
			return fmt.Errorf("%w: %s is not a regular file", ErrDamaged, h.Name)
		case h.Size-maxGrowth > r.Manifest.Bytes-r.done:
			return fmt.Errorf("%w: %s has %d bytes, but %s announces only %d for all files",
				ErrDamaged, h.Name, h.Size, manifestName, r.Manifest.Bytes)
		case len(r.sums) > maxSumsBytes:
			return fmt.Errorf("%w: it has too many members", ErrDamaged)
		}
		seen[name] = true
		sum := sha256.New()
		if err := visit(name, h.Size, io.TeeReader(member{r}, sum)); err != nil {
			return err
		}
		r.sums = appendSum(r.sums, sum.Sum(nil), h.Name)
	}
}

// isSparse reports whether a member has holes, with which a tiny archive could fill the disk.
func isSparse(h *tar.Header) bool {
	for key := range h.PAXRecords {
		if strings.HasPrefix(key, "GNU.sparse.") {
			return true
		}
	}
	return false
}

// member reads the current member of an archive.
type member struct{ r *Reader }

// Read implements io.Reader.
func (m member) Read(p []byte) (int, error) {
	n, err := m.r.tar.Read(p)
	m.r.done += int64(n)
	if m.r.Progress != nil {
		m.r.Progress(m.r.done)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		err = m.r.classify(err)
	}
	return n, err
}

// finish compares SHA256SUMS, which has the given size, with the members that were read. It then
// checks that the archive ends properly.
func (r *Reader) finish(size int64) error {
	listed, err := io.ReadAll(io.LimitReader(r.tar, int64(len(r.sums))))
	if err != nil {
		return r.classify(err)
	}
	for line := range bytes.Lines(r.sums) {
		var found bool
		listed, found = bytes.CutPrefix(listed, line)
		if !found {
			_, name, _ := strings.Cut(strings.TrimSuffix(string(line), "\n"), "  ")
			return fmt.Errorf("%w: %s does not match %s", ErrDamaged, name, sumsName)
		}
	}
	if size != int64(len(r.sums)) {
		return fmt.Errorf("%w: %s lists files that are missing", ErrDamaged, sumsName)
	}
	// A tar file ends with two blocks of zeros, but package tar does not insist on them. Reading to
	// the end also checks gzip's checksum, and lets the source report a late error.
	end := (r.plain.n+tarBlock-1)/tarBlock*tarBlock + 2*tarBlock
	buf := make([]byte, 8*tarBlock)
	for {
		n, err := r.plain.Read(buf)
		switch {
		case len(bytes.TrimLeft(buf[:n], "\x00")) > 0:
			return fmt.Errorf("%w: there is data after %s", ErrDamaged, sumsName)
		case errors.Is(err, io.EOF) && r.plain.n >= end:
			return nil
		case err != nil:
			return r.classify(err)
		}
	}
}
