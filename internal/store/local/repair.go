package local

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// A repair makes a damaged directory acceptable to recovery:
//
//  1. Read all segments (repair_log.go), and the tables of a damaged view (repair_view.go).
//  2. Save the report, with a repairState. From here on, any Open continues the repair.
//  3. Start a new segment if the last one is damaged, and write the segment headers that are lost.
//  4. Copy what is left of a damaged view into a new one.
//  5. Recover as usual, but replay the log across its holes.
//  6. Withdraw the session state that is unsafe without the lost records, and flush the view.
//
// Each step can be repeated, and none removes the only copy of an intact record.

// RepairMode says when Open repairs the directory.
type RepairMode uint8

// The values of Options.Repair.
const (
	RepairNever    RepairMode = iota // refuse damage that would lose data
	RepairIfNeeded                   // repair instead of refusing
	RepairNow                        // also verify the records that startup does not read
)

// ErrNeedsRepair is part of every refusal that Options.Repair overcomes.
var ErrNeedsRepair = fmt.Errorf("start once with rocketmqtt serve --repair, or set autoRepair=true, "+
	"to keep every intact record and give up the damaged ones, or %s: %w", adviseRestore, store.ErrCorrupt)

func needsRepair(damage error) error { return fmt.Errorf("%w; %w", damage, ErrNeedsRepair) }

// repairState is what a repair cannot find out again after it has changed the directory.
type repairState struct {
	// ChangesFrom is the first lost offset that the view does not reflect, or unknownEnd.
	ChangesFrom int64 `json:"changesFrom"`
	// ReplayAll is set if the view may lack anything, so that the whole log is applied to it again.
	ReplayAll bool `json:"replayAll"`
	// AppliedBelow is the offset up to which such a view may already reflect the log.
	AppliedBelow int64 `json:"appliedBelow"`
	// Salvaging is set once the view's damage is in the report.
	Salvaging bool     `json:"salvaging"`
	Sessions  nameList `json:"sessions"` // whose state is lost or incomplete

	// Copies of damageState.records and fresh
	Records  int64 `json:"records"`
	Findings int   `json:"findings"`
}

func (r *repairState) hasLostState() bool { return r.ReplayAll || r.ChangesFrom != unknownEnd }

// recoverOrRepair is recover, with a repair if the options ask for one.
func (s *Store) recoverOrRepair() (lossy bool, err error) {
	if err := s.loadReport(); err != nil {
		return false, err
	}
	if s.opts.Repair != RepairNow && !s.isRepairUnfinished() {
		lossy, err = s.recover()
		// RebuildView accepts a greater loss than salvaging the view causes.
		allowed := s.opts.Repair == RepairIfNeeded || (s.opts.RebuildView && errors.Is(err, ErrViewDamaged))
		if !allowed || !errors.Is(err, ErrNeedsRepair) {
			return lossy, err
		}
		err = s.writer.close()
		if s.view != nil {
			err, s.view = errors.Join(err, s.view.db.Close()), nil
		}
		if err != nil {
			return false, err
		}
	}
	err = s.repair()
	if errors.Is(err, kv.ErrNoRoom) {
		err = syscall.ENOSPC // for which a node waits instead of exiting
	}
	if errno.IsNoSpace(err) {
		err = fmt.Errorf("repair: %w; free some space on the disk and repeat the repair, which continues where it stopped", err)
	}
	return false, err
}

func (s *Store) isRepairUnfinished() bool {
	_, err := s.opts.FS.Stat(s.path(oldViewDir))
	return err == nil || s.damage.report.Repair != nil
}

// repair performs steps 1 to 5.
func (s *Store) repair() error {
	s.log.Info("checking the data directory for damage", "dir", s.opts.Dir)
	report, resumed := &s.damage.report, s.isRepairUnfinished()
	if report.Repair == nil {
		report.Repair = &repairState{ChangesFrom: unknownEnd}
	}
	if err := s.installSalvagedView(); err != nil {
		return err
	}
	l, v := &logRepair{s: s}, &viewRepair{s: s}
	if err := l.readHeaders(); err != nil {
		return err
	}
	if err := v.inspect(l.list); err != nil {
		return err
	}
	if err := l.verify(v); err != nil {
		return err
	}
	v.plan(l.list)
	l.planEnd(v)
	if !resumed && s.damage.fresh == 0 && v.remains == nil && !report.Repair.hasLostState() {
		report.Repair = nil
		s.log.Info("found no new loss of data")
	} else if err := s.saveReport(); err != nil {
		return err
	}
	if err := l.write(); err != nil {
		return err
	}
	if err := v.salvage(l.list); err != nil {
		return err
	}
	_, err := s.recoverFrom(l.list)
	return err
}

// changeDuringRepair is change for a view that may lack earlier changes, or reflect later ones.
func (t *txn) changeDuringRepair(r *repairState, h *header, c *store.Change) (err error) {
	switch afterHole := h.offset >= r.ChangesFrom; {
	case !r.ReplayAll && !afterHole:
	case c.Kind == store.Checkpoint && afterHole:
		// A lost record may have said that a session had fallen behind. A checkpoint would then
		// move that session past its pending messages.
		return nil
	case c.Kind == store.GroupProgress:
		err = t.Refound(&c.Subscription)
	case c.Kind == store.Connect, c.Kind == store.Remove:
		if h.offset < r.AppliedBelow { // the view may have the will of a later connection
			c.WillAt = 0
		}
	case c.Kind == store.Subscribe, c.Kind == store.Progress, c.Kind == store.Detach:
		var head *view.Head
		head, err = t.Head(c.Client)
		if head == nil {
			r.Sessions.add(c.Client)
		}
	}
	if err != nil {
		return err
	}
	return t.change(h, c)
}

// finishRepair performs step 6. It needs a store that accepts changes. lossy is the result of
// recover.
func (s *Store) finishRepair(lossy bool) error {
	report := &s.damage.report
	var err error
	if lossy {
		err = s.removeEmptiedSessions(&repairState{ReplayAll: true, ChangesFrom: unknownEnd})
	} else if report.Repair != nil {
		err = s.concludeReport()
	}
	if err != nil || (!lossy && !report.RolledBack) {
		return err
	}
	if err := s.NoteRollback(); err != nil || !report.RolledBack {
		return err
	}
	report.RolledBack = false
	return s.saveReport()
}

// concludeReport ends the repair that the report describes.
func (s *Store) concludeReport() error {
	report := &s.damage.report
	r := report.Repair
	if err := s.nameAffected(); err != nil {
		return err
	}
	if r.hasLostState() {
		// The report has to name the sessions before any of them is removed.
		r.Sessions = nameList{slices.Clone(report.Sessions), report.Affected}
		if err := s.saveReport(); err != nil {
			return err
		}
		if err := s.removeEmptiedSessions(r); err != nil {
			return err
		}
	}
	if err := s.view.flush(); err != nil {
		return err
	}
	if err := acceptKnownHoles(s); err != nil {
		return err
	}
	report.Repair, report.RolledBack = nil, true
	s.log.Warn("repaired the data directory", "lost_records", s.damage.records.Load(), "report", s.reportPath(), "hint", sideEffects)
	s.raiseProblem(true)
	return s.saveReport()
}

// removeEmptiedSessions removes the sessions that may have lost all their subscriptions. A client
// that is told that its session is present [MQTT-3.2.2-3] would not subscribe again.
func (s *Store) removeEmptiedSessions(r *repairState) error {
	snap := s.view.db.NewSnapshot()
	defer snap.Close() //nolint:errcheck // read-only
	loss := view.Loss{ChangesFrom: r.ChangesFrom}
	err := view.EachSession(snap, func(sess *store.Session) error {
		if len(sess.Subscriptions) > 0 || sess.Expiry == 0 || store.KindOf(sess.Client) == store.KindEvent {
			return nil
		}
		changed, err := loss.MayHaveChanged(snap, sess)
		if changed || r.ReplayAll {
			s.Change(&store.Change{Kind: store.Remove, Client: sess.Client, WillAt: store.Immediately}, nil, 0)
		}
		return err
	})
	if err != nil {
		return err
	}
	return s.awaitVisible(s.tail.Load())
}

// progress logs how far a step of a repair has come.
type progress struct {
	s                   *Store
	step                string
	done, logged, total int64
	at                  time.Time
}

func (s *Store) newProgress(step string, totalBytes int64) *progress {
	return &progress{s: s, step: step, total: max(totalBytes, 1), at: time.Now()}
}

// add counts n bytes. It logs after each tenth of a large step, and every few seconds of a slow
// one. It returns an error if the repair should stop.
func (p *progress) add(n int64) error {
	p.done += n
	if p.done-p.logged >= max(p.total/10, 1<<20) || time.Since(p.at) > 5*time.Second {
		p.logged, p.at = p.done, time.Now()
		p.s.log.Info("repair in progress", "step", p.step, "percent", min(100*p.done/p.total, 100), "bytes", p.done)
	}
	if interrupted := p.s.opts.Interrupted; interrupted != nil {
		return interrupted()
	}
	return nil
}
