package space

import (
	"testing"
	"testing/synctest"
	"time"
)

// Removals follow each other without a long pause, and another program takes space during one.
func TestSpaceOfAnotherProgramIsNotAwaitedForGood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const capacity, taken, segment = 1000, 300, 64
		var d deferredSpace
		var before, after Returning // the file system has returned the last segment's space
		sizes := Sizes{Reserve: 256}
		d.setCapacity(capacity)
		for range 10 {
			d.add(segment)
			before = d.estimate(d.recent(), capacity-taken-segment, sizes)
			time.Sleep(maxDeferral / 6)
			after = d.estimate(d.recent(), capacity-taken, sizes)
		}
		if before.Bytes != segment || after.Bytes != 0 {
			t.Errorf("%+v was expected before the space returned, and %+v afterward", before, after)
		}
	})
}
