//go:build !race || bulk

package local_test

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// batchOf returns n messages of a user that are small enough to be appended together.
func batchOf(user string, n int) []store.Message {
	m := *messageOf(user)
	m.Payload = m.Payload[:store.MaxLentPayload/2]
	return slices.Repeat([]store.Message{m}, n)
}

// lastAnswer appends the messages in batches, and returns the result of the last one.
func (d *device) lastAnswer(messages []store.Message) error {
	done := make(answers, len(messages))
	appendAll(d.Store, done, messages...)
	got := done.take()
	return got[slices.IndexFunc(got, func(a answer) bool { return a.token == uint64(len(messages)-1) })].Err
}

// The deletion of a retained message is exempt from the share, but the messages after it are not.
func TestBatchDoesNotInheritAnExemption(t *testing.T) {
	onSharedDisk(t, local.Options{}, func(d *device) {
		state := retainedOf("pump", 0, 1)
		d.expectAccepted(state, 1)
		d.hoard("pump")
		state.Payload = nil
		d.expectShareError(d.lastAnswer(append([]store.Message{*state}, batchOf("pump", 200)...)))
	})
}

func TestBatchOfAnImportIsLimited(t *testing.T) {
	onDisk(t, crashfs.WithoutCrashes(), 1<<30, local.Options{RetentionBytes: 64 << 10}, func(d *device) {
		end := d.BeginImport()
		if err := d.lastAnswer(batchOf(carrier.Topic("run", 1), 100)); !errors.Is(err, store.ErrFull) {
			d.Errorf("the last message of the import got the answer %v", err)
		}
		testutil.Must(d.T, end())
	})
}

// The reclaimer must not delete anything, or refuse other publishers, for the sake of a batch.
func TestBatchThatExceedsTheFreeSpaceIsSplit(t *testing.T) {
	var waits atomic.Int32
	onDisk(t, crashfs.WithoutCrashes(), 8<<20, local.Options{BeforeWait: func() { waits.Add(1) }}, func(d *device) {
		done := newAnswers()
		n := d.AppendBatch(batchOf("pump", 16<<20/store.MaxLentPayload), done, 0)
		if got := done.take(); n != 1 || got[0].Err != nil || waits.Load() > 0 || d.Accepting() != nil {
			d.Errorf("the store took %d messages after %d waits, and reports %v", n, waits.Load(), d.Accepting())
		}
	})
}

// A write that the ballast could not take must not be admitted on an old measurement, because it
// would fail the store.
func TestLargeWriteRightAfterTheDiskWasFilled(t *testing.T) {
	const size = 2 << 20
	for name, write := range map[string]func(*device) error{
		"batch": func(d *device) error { return d.lastAnswer(batchOf("pump", 2*size/store.MaxLentPayload)) },
		"change": func(d *device) error {
			will := &store.Will{Topic: "t", Payload: make([]byte, size)}
			return change(d.Store, &store.Change{Kind: store.Connect, Client: "c", Will: will})
		},
	} {
		t.Run(name, func(t *testing.T) {
			onDisk(t, crashfs.WithoutCrashes(), 16<<20, local.Options{}, func(d *device) {
				d.fillByOthers()
				if err := write(d); !errors.Is(err, store.ErrFull) {
					d.Errorf("the write returned %v", err)
				}
			})
		})
	}
}

// The last free bytes are for the acknowledgments that let the store delete something.
func TestNothingIsPreallocatedOnAFullDisk(t *testing.T) {
	onDisk(t, crashfs.WithoutCrashes(), 16<<20, local.Options{}, func(d *device) {
		from := subscribeOffline(d.T, d.Store, "away", "t")
		d.send("t", 1) // overwrites the zeros that the startup has written
		d.fillByOthers()
		d.pass(2 * time.Second)

		d.acknowledge("away", from.Offset)
		synctest.Wait()
		segments := filesIn(d.disk, "data/log")
		last, end := contentOf(d.disk, segments[len(segments)-1]), 0
		eachRawRecord(last, func(_ int64, _, to int) { end = to })
		if len(last) != end {
			d.Errorf("the last segment has %d bytes, but its records end at byte %d", len(last), end)
		}
	})
}
