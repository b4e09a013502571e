package changelog

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
)

// newLegacyWorld returns a world whose nodes behave like version 04ad1fd. It emulates that version
// by removing all snapshot data from a node's view and from the records that it reads and writes.
// TestUpgrade in tests/cluster runs the real binary.

func newLegacyWorld(t *testing.T, nodes int) *world {
	t.Helper()
	return startWorld(&world{t: t, legacy: true}, nodes)
}

// asLegacyRecord returns a record as 04ad1fd would write or understand it.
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
		if version := d.Int(); d.Err == nil {
			r.body = binary.AppendVarint(slices.Clone(positions), min(version, snapshotRules-1))
			return r.append(nil)
		}
	}
	return data
}

func asLegacyEntries(entries []Entry) []Entry {
	entries = slices.Clone(entries)
	for i := range entries {
		entries[i].Data = asLegacyRecord(entries[i].Data)
	}
	return entries
}

// forgetSnapshots makes the view look as if 04ad1fd had written it.
func (c *Changelog) forgetSnapshots() error {
	for q := range c.queues {
		if err := c.db.Delete(queueKey(keySnapshots, uint16(q)), pebble.NoSync); err != nil {
			return err
		}
		if err := c.loadSnapshots(q); err != nil {
			return err
		}
		c.queues[q].snapshots.phase = upgrading
	}
	return nil
}
