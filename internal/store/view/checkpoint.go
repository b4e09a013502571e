package view

import (
	"encoding/binary"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// checkpoint is the stored form of the last store.Checkpoint of a run, which is one process
// lifetime of a node.
type checkpoint struct {
	at     int64 // offset of the checkpoint's record
	cursor []store.Position
}

func (c *checkpoint) encode(b []byte) []byte {
	return AppendPositions(binary.AppendVarint(b, c.at), c.cursor)
}

func (c *checkpoint) read(d *Decoder) { c.at, c.cursor = d.Int(), d.Positions() }

// checkpointOf returns the last checkpoint of a run, or the zero value if there is none.
func checkpointOf(r pebble.Reader, run int64) (c checkpoint, err error) {
	value, err := kv.AppendValue(r, nil, NumberKey(keyCheckpoint, run, ""))
	if err != nil || value == nil {
		return c, err
	}
	d := Decoder{B: value}
	c.read(&d)
	return c, d.end()
}

// putCheckpoint makes v the checkpoint of the run that wrote the current record.
func (t *Txn) putCheckpoint(v []store.Position) error {
	c := checkpoint{at: t.rec.Offset, cursor: v}
	return t.Set(NumberKey(keyCheckpoint, t.rec.Run, ""), c.encode(nil))
}

// MergeCheckpoint applies an incremental store.Checkpoint, which lists only the queues that have
// changed since the run's previous checkpoint.
func (t *Txn) MergeCheckpoint(r *Record, v []store.Position) error {
	t.rec = r
	c, err := checkpointOf(t.reader(), r.Run)
	if err != nil {
		return err
	}
	return t.putCheckpoint(merge(c.cursor, v, func(_, now int64) int64 { return now }))
}

// merge returns the union of the positions in a and b. For a queue that is in both, pick chooses
// the offset. It may modify a.
func merge(a, b []store.Position, pick func(a, b int64) int64) []store.Position {
	at := make(map[store.Queue]int, len(a))
	for i, p := range a {
		at[p.Queue] = i
	}
	for _, p := range b {
		if i, ok := at[p.Queue]; ok {
			a[i].Offset = pick(a[i].Offset, p.Offset)
		} else {
			at[p.Queue] = len(a)
			a = append(a, p)
		}
	}
	return a
}

// DeleteCheckpoint deletes the checkpoint of a run that has ended. The checkpoint must already have
// been applied to that run's sessions.
func (t *Txn) DeleteCheckpoint(run int64) error { return t.Delete(NumberKey(keyCheckpoint, run, "")) }
