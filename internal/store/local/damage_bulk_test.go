//go:build !race || bulk

package local_test

import (
	"fmt"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// After a clean shutdown, any corruption of the log is detected. Either Open fails, or Read and Get
// report which records are lost. They never return altered data.
func TestCorruptionIsDetected(t *testing.T) {
	w := write(t, true)
	segments := w.segments(t)
	for i, path := range segments {
		t.Run(fmt.Sprint("segment ", i), func(t *testing.T) {
			t.Parallel()
			size, before := w.size(t, path), ""
			if i == len(segments)-1 {
				before = segments[i-1]
			}
			try := func(name string, what func([]byte) []byte) {
				if err := w.checkDetected(t, path, before, what); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
			for at := i * 5; at < size; at += 911 {
				try(fmt.Sprintf("bit flipped in byte %d of %d", at, size), flip(at))
			}
			for at := 0; at < size; at += 4096 {
				try(fmt.Sprintf("page zeroed at byte %d of %d", at, size), zero(at, at+4096))
			}
			for at := 0; at < size; at += 2503 {
				try(fmt.Sprintf("truncated to %d of %d bytes", at, size), cut(at))
			}
			try("truncated by one byte", cut(size-1))
			try("file removed", remove)
		})
	}
}

// After a crash, recovery truncates the log at the first bad record, unless that record is known to
// have been synced. In this test, all records but the last are known to be synced, so corrupting
// one of them makes Open fail. A truncated file yields an intact prefix of the log.
func TestTornTail(t *testing.T) {
	w := write(t, false)
	segments := w.segments(t)
	path := segments[len(segments)-1]
	size := w.size(t, path)
	last := w.recs[w.begin]
	record := 36 + len(last) - 1 // header, topic and payload; it has no optional parts
	lastRecordPos, stride := size-record, testutil.Short(5, 1)
	t.Run("flipped bit", func(t *testing.T) {
		t.Parallel()
		for at := 3; at < size; at += 53 * stride {
			err := w.checkPrefix(t, path, flip(at), w.begin)
			if err == nil != (at >= lastRecordPos) || (err != nil && checkCorruptError(err, path) != nil) {
				t.Errorf("bit flipped in byte %d of %d, last record at byte %d: %v", at, size, lastRecordPos, err)
			}
		}
	})
	t.Run("zeroed bytes", func(t *testing.T) {
		t.Parallel()
		for at := 64; at < size; at += 71 * stride {
			err := w.checkPrefix(t, path, zero(at, at+16), w.begin)
			if err == nil != (at >= lastRecordPos) || (err != nil && checkCorruptError(err, path) != nil) {
				t.Errorf("zeros at byte %d of %d, last record at byte %d: %v", at, size, lastRecordPos, err)
			}
		}
	})
	t.Run("truncated file", func(t *testing.T) {
		t.Parallel()
		for at := 512; at < size; at += 151 * stride {
			for _, what := range []func([]byte) []byte{cut(at), zero(at, size)} {
				if err := w.checkPrefix(t, path, what, 0); err != nil && checkCorruptError(err, path) != nil {
					t.Errorf("truncated at byte %d of %d: %v", at, size, err)
				}
			}
		}
	})
}
