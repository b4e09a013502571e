package retained

import (
	"testing"
	"time"
)

func wantTombstones(t *testing.T, v *View, want int) {
	t.Helper()
	stored, indexed := len(storedKeys(t, v, keyTombstone)), len(storedKeys(t, v, keyTombstoneTime))
	if stored != want || indexed != want {
		t.Errorf("%d tombstones are stored and %d are indexed, want %d", stored, indexed, want)
	}
}

// The older tombstones of an idle queue do not keep another queue from purging. A purge that
// reaches its limit continues with the next record.
func TestIdleQueueDoesNotStarvePurge(t *testing.T) {
	const each = maxPurge + 1
	w := newWorld(t)
	v := w.node(Options{Queues: 2})
	write := func(q, topics int, payload string) {
		from := len(w.log)
		for _, name := range topicsIn(v, q, topics) {
			now := w.now
			w.append(w.rec(name, payload, 1, int64(len(w.log))))
			w.now = now // all records have the same store time
		}
		readQueue(t, v, q, w.log[from:], topics)
		w.now++
	}
	write(0, each, "")
	write(1, 1+each, "")

	w.now += tombstoneTTL + purgeInterval
	write(1, 1, "x")
	wantTombstones(t, v, each+1)
	write(1, 1, "x")
	wantTombstones(t, v, each)
}

// The purge finds a tombstone that is already due when it is stored.
func TestOldTombstonesArePurged(t *testing.T) {
	w := newWorld(t)
	v := w.node(Options{KeepFor: time.Hour})
	w.append(w.rec("expires", "x", 1, 1), w.rec("deleted", "", 1, 2))
	w.now += time.Hour.Milliseconds()
	w.append(w.rec("other", "x", 1, 3))
	wantTombstones(t, w.read(v), 0)

	_, err := v.Sweep("")
	check(t, err)
	wantTombstones(t, v, 1)
	w.append(w.rec("other", "x", 1, 4))
	wantTombstones(t, w.read(v), 0)
}
