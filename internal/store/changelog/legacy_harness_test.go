package changelog

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
)

// Tests make a node act like one of 04ad1fd by removing everything about snapshots from its view and
// from the records that it reads and writes. TestUpgrade in tests/cluster runs the real binary.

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
	case r.kind == kindBeat:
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

// forgetSnapshots turns the view into one that 04ad1fd has written.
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
