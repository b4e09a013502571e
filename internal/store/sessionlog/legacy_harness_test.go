package sessionlog

import (
	"encoding/binary"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A legacy node of the harness emulates a node of version 0.2 that has read the whole log. All
// snapshot data is removed from its view, and from the records that it reads and writes.
// TestReplayMatchesRelease covers nodes that guess, and tests/cluster runs the real binaries.

// skipAdmission lets a legacy node run beside others.
func (c *Core) skipAdmission() {
	for q := range c.queues {
		c.queues[q].admission.granted = true
	}
}

// asLegacyRecord returns a record as version 0.2 would write or understand it.
func asLegacyRecord(data []byte) []byte {
	var r record
	switch err := r.parse(data); {
	case err != nil:
	case r.kind == kindSnapshot:
		return nil
	case r.kind == kindHeartbeat:
		d := newDecoder(r.body)
		d.Positions()
		positions := r.body[:len(r.body)-len(d.B)]
		version := d.Int()
		if d.Err == nil {
			r.body = binary.AppendVarint(slices.Clone(positions), min(version, int64(store.FeatureSnapshots)-1))
			return r.append(nil)
		}
	}
	return data
}

// asRecordOf05 returns a record as version 0.5 would write it.
func asRecordOf05(data []byte) []byte {
	var r record
	if err := r.parse(data); err != nil || r.kind != kindHeartbeat {
		return data
	}
	d := newDecoder(r.body)
	d.Positions()
	positions := slices.Clone(r.body[:len(r.body)-len(d.B)])
	version := min(d.Int(), int64(store.FeatureMoves))
	r.body = append(binary.AppendVarint(positions, version), d.B...)
	return r.append(nil)
}

func asLegacyEntries(entries []Entry) []Entry {
	entries = slices.Clone(entries)
	for i := range entries {
		entries[i].Data = asLegacyRecord(entries[i].Data)
	}
	return entries
}

// forgetSnapshots makes the view look as if version 0.2 had written it.
func (c *Core) forgetSnapshots() error {
	for q := range c.queues {
		if err := c.db.Delete(queueKey(keySnapshots, uint16(q)), pebble.NoSync); err != nil {
			return err
		}
		if err := c.queues[q].loadSnapshots(); err != nil {
			return err
		}
	}
	return nil
}
