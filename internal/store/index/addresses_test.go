package index

import (
	"fmt"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Records with a thousand topics each are found under all of them, and do not overfill a memtable.
func TestRecordsWithManyAddresses(t *testing.T) {
	const commands, devices = 200, 1000
	f := newFixture(t, Options{HasAddresses: true})
	var records []Record
	for i := range commands {
		as := new(store.Addresses)
		for device := range devices {
			as.Add(fmt.Appendf(nil, "t/%d-%d/set/", i, device), store.Slashed)
		}
		records = append(records,
			Record{Offset: int64(2 * i), Topic: fmt.Sprintf("t/%d-0/set", i), Addresses: as}, Record{Offset: int64(2*i + 1), Topic: "t/x"})
	}
	f.x.Add(0, Range{0, 2 * commands}, records)
	f.settle()
	if used := f.x.active.used; used > maxSlots+3*devices {
		t.Errorf("the memtable has %d lists", used)
	}

	for filter, want := range map[string]int64{"t/0-0/set": 0, "t/7-999/set/": 14, "+/199-500/#": 398, "t/x": 1} {
		step := f.x.Find(0, 0, 2*commands, queryOf(filter))
		if step.Kind != Exact || len(step.Ranges) == 0 || step.Ranges[0] != (Range{want, want + 1}) {
			t.Errorf("%s: got %+v, want offset %d", filter, step, want)
		}
	}
}

// The files of version 0.8 lack all topics of a record but the first.
func TestRunsWithoutAddressesAreRebuilt(t *testing.T) {
	f := newFixture(t, Options{})
	f.publish(0, "a", "b")
	f.opts.HasAddresses = true
	for range 2 {
		f.x.Close()
		f.open()
		f.check(0, 0, "a")
		if n := f.filled.Load(); n != 2 {
			t.Errorf("%d records were indexed again, want 2", n)
		}
	}
}
