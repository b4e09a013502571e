package kv

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// After a failure, the scheduler stops compactions. Pebble's concurrency must stay above 0.
func TestNoCompactionAfterFailure(t *testing.T) {
	keeper := Keeper{OnFailure: func(error) {}}
	o := &OpenOptions{FS: vfs.NewMem(), Failed: keeper.Failed, Fail: keeper.Fail}
	opts := o.pebbleOptions()
	opts.EnsureDefaults()
	scheduler := opts.Experimental.CompactionScheduler
	scheduler.Register(1, idleDB{})
	for _, want := range []bool{true, false} {
		started, grant := scheduler.TrySchedule()
		if lower, upper := opts.CompactionConcurrencyRange(); started != want || lower < 1 || upper < 1 {
			t.Errorf("failure %v: started is %v, with a concurrency of %d to %d", keeper.Failed(), started, lower, upper)
		}
		if started {
			grant.Done()
		}
		keeper.Fail(errors.New("the disk is broken"))
	}
}

type idleDB struct{ pebble.DBForCompaction }

func (idleDB) Schedule(pebble.CompactionGrantHandle) bool { return false }
