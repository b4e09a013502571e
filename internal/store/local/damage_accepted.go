package local

import (
	"encoding/json"
	"io"
	"maps"
	"path"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
)

// HolesFile says which holes in the log do not fail a snapshot, because a repair or a restore has
// accepted them. The damage report cannot say that: it also lists the holes that nobody has
// accepted yet, and operators delete it.
const HolesFile = "holes.json"

// acceptedHoles is the content of HolesFile: the number of lost records, by the segment's name.
type acceptedHoles map[string]int64

func (a acceptedHoles) add(segment string, records int64) {
	if records > a[segment] {
		a[segment] = records
	}
}

// loadAcceptedHoles reads HolesFile. Version 0.5 did not write it, so if it is not found, the
// result has the holes in the damage report.
func (d *DamageTracker) loadAcceptedHoles() (a acceptedHoles, found bool, err error) {
	file := kv.OpenWindow(d.dir.fs, d.dir.path(HolesFile))
	found = json.Unmarshal(file.At(0, maxReportBytes), &a) == nil && a != nil
	if !found {
		a = d.reportedHoles()
	}
	return a, found, file.Close()
}

func (d *DamageTracker) reportedHoles() acceptedHoles {
	defer d.acquire()()
	a := acceptedHoles{}
	for _, f := range d.report.Findings {
		a.add(f.File, f.Records)
	}
	return a
}

// UpdateHolesFile creates HolesFile for a store that has just been opened. If Options.Repair allows
// giving up damaged records, it also accepts all holes that are known by now.
func (d *DamageTracker) UpdateHolesFile() error {
	if _, found, err := d.loadAcceptedHoles(); err != nil || (found && d.repairMode == RepairNever) {
		return err
	}
	return d.acceptKnownHoles()
}

// acceptKnownHoles adds the known holes to HolesFile, and removes those of deleted segments.
func (d *DamageTracker) acceptKnownHoles() error {
	old, found, err := d.loadAcceptedHoles()
	reported, a := d.reportedHoles(), acceptedHoles{}
	for _, seg := range *d.segs.Load() {
		name := path.Join(LogDir, segmentName(seg.base))
		a.add(name, max(old[name], reported[name]))
		if m := seg.damage.Load(); m != nil { // the report has only the latest findings
			a.add(name, countLost(m.holes))
		}
	}
	if err != nil || (found && maps.Equal(a, old)) {
		return err
	}
	return d.ledger.Write(space.Report, kv.DiskBlock, func() error { return a.save(d.plainFS, d.dir.root) })
}

func (a acceptedHoles) save(fsys vfs.FS, dir string) error {
	const temporary = HolesFile + ".tmp"
	if err := createSynced(fsys, dir, temporary, func(w io.Writer) error { return json.NewEncoder(w).Encode(a) }); err != nil {
		return err
	}
	if err := fsys.Rename(fsys.PathJoin(dir, temporary), fsys.PathJoin(dir, HolesFile)); err != nil {
		return err
	}
	return kv.SyncDir(fsys, dir)
}
