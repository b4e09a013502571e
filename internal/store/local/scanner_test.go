package local_test

import (
	"errors"
	"io"
	"io/fs"
	"syscall"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A reader that is told of damage skips the record for good, so one bad read must not suffice.
func TestSingleBadReadSkipsNothing(t *testing.T) {
	withPipeline(t, local.Options{MaxIndexBytes: -1}, func(p *pipeline) {
		at := (<-p.submit("t", "a")).At
		for _, cause := range []error{syscall.EIO, syscall.ETIMEDOUT, io.EOF, fs.ErrNotExist} {
			p.hooks.on(logRead, func() error {
				p.hooks.on(logRead, nil)
				return cause
			})
			recs, next, missed, err := p.Read(at, everything(), 0)
			isIntact, isRetryable := err == nil && len(recs) == 1, err != nil && next == at.Offset && !errors.Is(err, store.ErrCorrupt)
			if missed > 0 || (!isIntact && !isRetryable) {
				p.Errorf("%v: read %d records up to %d, missed %d, error %v", cause, len(recs), next, missed, err)
			}
			if got := readAll(p.T, p.Store, at, "t"); len(got) != 1 || p.Damage().Problems() != nil {
				p.Errorf("%v: the next read returned %q, and the problems are %v", cause, got, p.Damage().Problems())
			}
		}
	})
}

// A read goes beyond the record that it needs, but only that record has to be readable.
func TestRecordBeforeAnUnreadableBlock(t *testing.T) {
	disk := &badDisk{FS: local.NewMemoryFS(1 << 30)}
	s := mustOpen(t, local.Options{Dir: "data", FS: disk, DiskReserve: -1, RecentBytes: -1, MaxIndexBytes: -1})
	testutil.Must(t, appendOne(s, 3000))
	at, err := publish(s, message(0))
	testutil.Must(t, errors.Join(err, appendOne(s, 3000)))

	disk.bad.Store(firstSegment)
	if rec, err := s.Get(at); err != nil || rec.Topic != message(0).Topic {
		t.Errorf("Get returned %+v and %v", rec, err)
	}
}
