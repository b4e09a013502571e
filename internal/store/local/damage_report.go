package local

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

const (
	reportFile = "report.json" // in damagedDir
	// damageProblemTime is how long damage remains a problem if no operator acknowledges it.
	damageProblemTime = 7 * 24 * time.Hour

	maxFindings       = 1000 // beyond this, the oldest are forgotten
	maxRanges         = 32   // per finding; the last range covers any further ones
	maxNamedSessions  = 1000
	maxLoggedSessions = 20
	maxReportBytes    = 8 << 20

	sideEffects = "messages may be delivered again, even at QoS 2, and deleted sessions, subscriptions and retained messages may be back"
)

// damageReport is the content of reportFile. It tells the operator what was lost, keeps the same
// hole from being reported after every restart, and lets an interrupted repair continue.
type damageReport struct {
	Time     time.Time `json:"storeTime"` // of the last finding
	Findings []finding `json:"findings"`
	// The sessions and groups that may be affected by the current findings, and their number
	Sessions []string `json:"sessions"`
	Affected int      `json:"affected"`
	Note     string   `json:"note,omitempty"`

	Repair *repairState `json:"unfinishedRepair,omitempty"`
	// RolledBack is set from a repair until NoteRollback has succeeded.
	RolledBack bool `json:"rolledBack,omitempty"`
}

// finding describes the damage in one file.
type finding struct {
	File    string     `json:"file"` // relative to the data directory
	What    string     `json:"what"`
	Offsets [][2]int64 `json:"lostOffsets,omitempty"` // each from the first to the last one
	Records int64      `json:"lostRecords"`           // a lower bound
	Past    bool       `json:"past,omitempty"`        // its problem has ended
}

func (f *finding) addRange(from, end int64) {
	if n := len(f.Offsets); n == maxRanges {
		f.Offsets[n-1] = [2]int64{min(f.Offsets[n-1][0], from), max(f.Offsets[n-1][1], end-1)}
		return
	}
	f.Offsets = append(f.Offsets, [2]int64{from, end - 1})
}

func (f *finding) ranges() string {
	var list []string
	for _, r := range f.Offsets {
		list = append(list, fmt.Sprintf("%d-%d", r[0], r[1]))
	}
	return strings.Join(list, ",")
}

type damageProblem struct {
	health.Problem
	until time.Time
	saved bool // reportFile was written
}

func (d *DamageTracker) reportPath() string {
	return d.dir.fs.PathJoin(d.dir.path(damagedDir), reportFile)
}

// loadReport reads the report of earlier runs. If the report is damaged itself, the holes are
// simply reported again.
func (d *DamageTracker) loadReport() error {
	file := kv.OpenWindow(d.dir.fs, d.reportPath())
	if json.Unmarshal(file.At(0, maxReportBytes), &d.report) != nil {
		d.report = damageReport{}
	}
	if r := d.report.Repair; r != nil {
		d.records.Store(r.Records)
		d.fresh = r.Findings
	}
	d.raiseProblem(true)
	return file.Close()
}

func (d *DamageTracker) saveReport() error {
	fsys, dir := d.dir.fs, d.dir.path(damagedDir)
	if r := d.report.Repair; r != nil {
		r.Records, r.Findings = d.records.Load(), d.fresh
	}
	text, err := json.MarshalIndent(&d.report, "", " ")
	if err == nil {
		err = d.writeAside(reportFile+".tmp", space.Report, int64(len(text)), func(w io.Writer) error {
			_, err := w.Write(append(text, '\n'))
			return err
		})
	}
	if err == nil {
		err = fsys.Rename(d.reportPath()+".tmp", d.reportPath())
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", d.reportPath(), err)
	}
	return kv.SyncDir(fsys, dir)
}

func (d *DamageTracker) isRepairUnfinished() bool {
	_, err := d.dir.fs.Stat(d.dir.path(oldViewDir))
	return err == nil || d.report.Repair != nil
}

// beginRepair returns the state of the unfinished repair, or else adds a new one to the report.
// Every saveReport stores the changes that the repair has made to it.
func (d *DamageTracker) beginRepair() *repairState {
	if d.report.Repair == nil {
		d.report.Repair = &repairState{ChangesFrom: unknownEnd}
	}
	return d.report.Repair
}

// cancelRepair forgets a repair that has not been saved.
func (d *DamageTracker) cancelRepair() { d.report.Repair = nil }

// endRepair accepts the losses of a repair, and records that only its rollback remains to be done.
func (d *DamageTracker) endRepair() error {
	if err := d.acceptKnownHoles(); err != nil {
		return err
	}

	d.report.Repair, d.report.RolledBack = nil, true
	d.log.Warn("repaired the data directory", "lost_records", d.records.Load(), "report", d.reportPath(), "hint", sideEffects)
	d.raiseProblem(true)
	return d.saveReport()
}

// endRollback records that the rollback after a repair is done, if one was due.
func (d *DamageTracker) endRollback() error {
	if !d.report.RolledBack {
		return nil
	}
	d.report.RolledBack = false
	return d.saveReport()
}

// addFinding logs and counts a finding. known is how many of its records were counted before.
func (d *DamageTracker) addFinding(f finding, known int64) {
	d.report.Findings = append(d.report.Findings[max(len(d.report.Findings)+1-maxFindings, 0):], f)
	d.fresh++
	d.records.Add(f.Records - known)
	d.log.Error("found damage in the data directory", "file", f.File, "what", f.What, "lost_offsets", f.ranges(),
		"lost_records", f.Records, "hint", "all records that still verify are kept; check the disk")
}

// noteHoles adds the holes of a segment to the report, and reports whether any of them is new.
func (d *DamageTracker) noteHoles(seg *segment, m *segmentMap) bool {
	f := finding{File: path.Join(LogDir, segmentName(seg.base)), What: "records are damaged or missing"}
	for _, h := range m.holes {
		f.addRange(h.from.offset, h.to.offset)
		f.Records += h.to.offset - h.from.offset
	}
	var known int64
	for _, old := range d.report.Findings {
		if old.File == f.File {
			known = max(known, old.Records)
		}
	}
	if f.Records <= known {
		return false
	}
	d.addFinding(f, known)
	for _, h := range m.holes[:min(len(m.holes), maxRanges)] {
		d.setAside(seg.path, h.from.pos, h.to.pos)
	}
	return true
}

// ReportLoss reports the loss of records in a file of the data directory that the store does not
// manage, and sets a copy of the file aside.
func (d *DamageTracker) ReportLoss(name, what string, records int64) {
	defer d.acquire()()
	d.addFinding(finding{File: name, What: what, Records: records}, 0)
	d.setAside(d.dir.path(name), 0, maxAsideBytes)
	d.publish()
}

// publish concludes a series of findings. Readers must get past damage even if the report cannot be
// completed.
func (d *DamageTracker) publish() {
	named := d.nameAffected()
	saved := d.saveReport()
	if err := errors.Join(named, saved); err != nil {
		d.log.Warn("failed to write the damage report", "err", err)
	}
	d.raiseProblem(saved == nil)
	syncutil.Wake(d.found)
}

// Found returns a channel that receives a value after the running store has found damage.
func (d *DamageTracker) Found() <-chan struct{} { return d.found }

// nameAffected adds the sessions and groups that the fresh findings may affect to the report.
func (d *DamageTracker) nameAffected() error {
	r := &d.report
	old := len(r.Findings) - min(max(d.fresh, 0), len(r.Findings))
	if d.Problems() == nil {
		r.Sessions, r.Affected, r.Note = nil, 0, ""
		for i := range old {
			r.Findings[i].Past = true
		}
	}
	r.Time, d.fresh = d.now().UTC().Truncate(time.Second), 0
	loss := view.Loss{ChangesFrom: unknownEnd}
	for _, f := range r.Findings[old:] {
		for _, offsets := range f.Offsets {
			loss.MessagesBelow = max(loss.MessagesBelow, offsets[1]+1)
		}
	}
	var names nameList
	if r.Repair != nil {
		names, loss.ChangesFrom, r.Note = r.Repair.Sessions, r.Repair.ChangesFrom, sideEffects
	}
	snap := d.readView()
	defer snap.Close() //nolint:errcheck // read-only
	var state viewState
	err := loadKey(snap, keyState, state.decode)
	loss.QueuesQoS0 = state.hasQueued
	err = errors.Join(err, loss.EachAffected(snap, names.add))
	d.log.Warn("sessions may be affected by the damage", "count", names.Count,
		"sessions", strings.Join(names.Names[:min(len(names.Names), maxLoggedSessions)], ", "), "report", d.reportPath())
	for _, name := range r.Sessions {
		names.add(name)
	}
	r.Sessions, r.Affected = names.Names, max(r.Affected, names.Count)
	return err
}

// nameList counts sessions and groups, and keeps the names of some in sorted order.
type nameList struct {
	Names []string `json:"names"`
	Count int      `json:"count"`
}

func (l *nameList) add(name string) {
	if store.IsDelayedKey(name) {
		name = "$delayed"
	}
	name = fmt.Sprintf("%.200s", name)
	if i, found := slices.BinarySearch(l.Names, name); !found {
		l.Count++
		if len(l.Names) < maxNamedSessions {
			l.Names = slices.Insert(l.Names, i, name)
		}
	}
}

// raiseProblem derives the problem from the report.
func (d *DamageTracker) raiseProblem(saved bool) {
	const shown = 5
	r := &d.report
	var parts []string
	for _, f := range slices.Backward(r.Findings) {
		switch {
		case f.Past || len(parts) == shown:
		case len(f.Offsets) == 0:
			parts = append(parts, fmt.Sprintf("%s (%s)", f.File, f.What))
		default:
			parts = append(parts, fmt.Sprintf("%s (%s, offsets %s)", f.File, f.What, f.ranges()))
		}
	}
	if parts == nil {
		return
	}
	text := "the disk has damaged " + strings.Join(parts, ", ")
	if r.Affected > 0 {
		text += fmt.Sprintf(", which may affect the sessions %q (%d in all)", r.Sessions[:min(len(r.Sessions), shown)], r.Affected)
	}
	if r.Note != "" {
		text += ". After the repair, " + r.Note
	}
	p := health.DataDamaged.New(text)
	p.Hint = fmt.Sprintf("check or replace the disk, and read %s; this problem ends when you delete that directory, or after 7 days",
		d.reportPath())
	d.problem.Store(&damageProblem{until: r.Time.Add(damageProblemTime), saved: saved, Problem: p})
}

// Problems returns the problem that describes recent damage, if there is any.
func (d *DamageTracker) Problems() []health.Problem {
	p := d.problem.Load()
	if p == nil || d.now().After(p.until) {
		return nil
	}
	if _, err := d.dir.fs.Stat(d.reportPath()); p.saved && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return []health.Problem{p.Problem}
}
