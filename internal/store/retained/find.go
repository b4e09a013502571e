package retained

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/retaindb"
)

// Find returns the retained messages that match filter, like store.Store.FindRetained. It reflects
// the records that this node has read so far.
func (v *View) Find(filter, after string, maxBytes int) (recs []store.Record, next string, err error) {
	done, err := v.keeper.Use()
	if err != nil {
		return nil, after, err
	}
	defer done()
	now := v.opts.Now()
	return retaindb.FindRetained(v.db, keyRetained, filter, after, maxBytes, func(value []byte, rec *store.Record) (bool, error) {
		var e entry
		// A view of version 0.6 may have the tombstone of an expired message under this key.
		if err := e.decode(value); err != nil || e.kind() == keyTombstone || v.isExpired(&e, now) {
			return false, err
		}
		*rec = e.rec.Record
		rec.Order.Time = e.rec.time
		return true, nil
	})
}

func (v *View) isExpired(e *entry, now int64) bool {
	return retaindb.HasExpired(&e.rec.Record, e.rec.time, now, v.opts.KeepFor.Milliseconds())
}

// Get returns the retained message at a position in the message log. found is false if there is
// none.
func (v *View) Get(at store.Position) (rec store.Record, found bool, err error) {
	done, err := v.keeper.Use()
	if err != nil {
		return rec, false, err
	}
	defer done()
	snap := v.db.NewSnapshot()
	defer snap.Close() //nolint:errcheck // the snapshot is read-only
	name, err := kv.Get(snap, positionKey(at))
	if err != nil || name == nil {
		return rec, false, err
	}
	value, err := kv.Get(snap, retaindb.TopicKey(keyRetained, string(name)))
	if err != nil || value == nil {
		return rec, false, err
	}
	var e entry
	if err := e.decode(value); err != nil {
		return rec, false, err
	}
	annotation, err := annotationOf(snap, &e.rec.Record)
	e.rec.Publisher, e.rec.Will = parseAnnotation(annotation)
	e.rec.Order.Time = e.rec.time
	return e.rec.Record, err == nil, err
}
