package retained

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// tombstoneTTL is how long a tombstone is kept, in milliseconds of log time. The record of an older
// message may still arrive during that time, if a node was paused between appending the message and
// appending its record.
const tombstoneTTL = 10 * 60 * 1000

// MaxRecordAge is how long a record may be sent after its value was last known to be current. If it
// arrived after the tombstone of a later deletion is gone, the value would return. The other half
// of a tombstone's life is left for the network and the broker.
const MaxRecordAge = tombstoneTTL / 2 * time.Millisecond

// maxPurge limits the number of tombstones that one Read purges.
const maxPurge = 4096

// purgeInterval is the log time between two purges of a queue, in milliseconds. Even a purge that
// finds nothing has to open an iterator, which is too expensive for every Read.
const purgeInterval = 1000

// indexTombstone schedules the tombstone e for purging.
func (t *txn) indexTombstone(e *entry) error {
	// The purge may already have passed e's time, for example if e replaces an expired message.
	t.qu.purged = min(t.qu.purged, e.stored)
	return t.Set(tombstoneTimeKey(e.stored, e.rec.Topic), nil)
}

// purgeTombstones removes this queue's tombstones that were stored before the given time, in Unix
// milliseconds. A tombstone that must be rewritten stays until it has been read back.
//
// All queues share the index, and an idle queue keeps its tombstones because its log time stands
// still. Each call therefore resumes where the last one ended, instead of skipping them again.
func (t *txn) purgeTombstones(before int64) error {
	from, dropped := t.qu.purged, 0
	if before < from+purgeInterval {
		return nil
	}

	t.qu.purged = before
	return kv.Range(t.Batch(), tombstoneTimeKey(from, ""), tombstoneTimeKey(before, ""), func(key, _ []byte) error {
		stored, name := view.SplitNumber(key)
		if dropped == maxPurge {
			t.qu.purged = stored
			return kv.Stop
		}
		if t.v.QueueOf(string(name)) != t.q {
			return nil
		}

		e, err := t.get(string(name))
		if err != nil || e == nil || e.kind() != keyTombstone || e.stored != stored || e.offset == lost {
			return err
		}
		dropped++
		return t.drop(e)
	})
}
