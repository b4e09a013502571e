package local

import (
	"bytes"
	"errors"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// writeLog is a file that records the size of each write.
type writeLog struct {
	vfs.File
	sizes []int
	data  []byte
}

func (f *writeLog) WriteAt(b []byte, at int64) (int, error) {
	f.sizes = append(f.sizes, len(b))
	f.data = append(f.data[:at], b...)
	return len(b), nil
}

// The number of writes depends on the bytes of a batch, and not on its records.
func TestWritesOfOneBatch(t *testing.T) {
	for _, k := range []struct{ records, size, writes, zeros int }{
		{1, 200, 1, minZeros},
		{100, 200, 1, batchesAhead * 100 * 200},
		{10, 5000, 1, maxZeros},
		{100, 5000, 2, 0},
		{3, maxJoined + 1, 3, 0},
	} {
		f, b := new(writeLog), new(batch)
		var want []byte
		for i := range k.records {
			rec := b.allocate(k.size)
			copy(rec, bytes.Repeat([]byte{byte(i + 1)}, k.size))
			b.add(rec, nil, 0)
		}
		w := writer{segment: new(segment), file: f}
		testutil.Must(t, w.write(b, 0, false, 1<<30))
		for _, it := range b.items {
			want = append(want, it.rec...)
		}
		want = append(want, zeroBlock[:k.zeros]...)
		if !bytes.Equal(f.data, want) || len(f.sizes) != k.writes+min(k.zeros, 1) {
			t.Errorf("%+v: the writes had the sizes %v, or the wrong content", k, f.sizes)
		}
	}
}

// lossyFile reports a lost write to one sync only, as Linux does.
type lossyFile struct {
	vfs.File
	reported bool
}

func (f *lossyFile) SyncData() error {
	if f.reported {
		return nil
	}
	f.reported = true
	return syscall.EIO
}

// The sync that ends a segment may be waiting for a background sync. If the background sync fails,
// the other one begins before the store is marked as failed.
func TestSyncAfterAFailedSyncFails(t *testing.T) {
	w := writer{segment: new(segment), file: new(lossyFile), end: 1, syncs: newDurations(), latency: new(latency)}
	for i := range 2 {
		if err := w.sync(); !errors.Is(err, syscall.EIO) {
			t.Errorf("sync %d returned %v", i+1, err)
		}
	}
}
