package local

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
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

	// Copies of DamageTracker.records and fresh
	Records  int64 `json:"records"`
	Findings int   `json:"findings"`
}

func (r *repairState) hasLostState() bool { return r.ReplayAll || r.ChangesFrom != unknownEnd }

// repairEnv is what the steps of a repair need from the store.
type repairEnv struct {
	dir             dataDir
	opts            *Options
	damage          *DamageTracker
	ledger          *space.Ledger
	wall            func() time.Time                            // the system clock
	writeCompaction func(bytes int64, write func() error) error // see kv.Compactions.Write
}

// recovery opens the log and the view (recover.go).
type recovery interface {
	recover() (lossy bool, err error)
	recoverFrom(list segments) (lossy bool, err error)
	abandonRecovery() error
}

// sessionWriter takes the changes of step 6.
type sessionWriter interface {
	Change(c *store.Change, done store.Completion, token uint64)
	awaitAppended() error
	NoteRollback() error
}

// repairer decides whether Open repairs the directory, and takes the steps. Open calls
// recoverOrRepair, starts to accept changes, and then calls finish.
type repairer struct {
	repairEnv
	state *repairState // nil unless the report has an unfinished repair
	lossy bool         // recovery has rebuilt the view from an incomplete log, without a repair
}

// recoverOrRepair runs the recovery, with a repair if the options ask for one.
func (r *repairer) recoverOrRepair(rec recovery) error {
	if r.opts.Repair != RepairNow && !r.damage.isRepairUnfinished() {
		lossy, err := rec.recover()
		// RebuildView accepts a greater loss than salvaging the view causes.
		allowed := r.opts.Repair == RepairIfNeeded || (r.opts.RebuildView && errors.Is(err, ErrViewDamaged))
		if !allowed || !errors.Is(err, ErrNeedsRepair) {
			r.lossy = lossy
			return err
		}
		if err := rec.abandonRecovery(); err != nil {
			return err
		}
	}

	list, err := r.repairFiles()
	if err == nil {
		_, err = rec.recoverFrom(list)
	}

	if errors.Is(err, kv.ErrNoRoom) {
		err = syscall.ENOSPC // for which a node waits instead of exiting
	}
	if errno.IsNoSpace(err) {
		err = fmt.Errorf("repair: %w; free some space on the disk and repeat the repair, which continues where it stopped", err)
	}
	return err
}

// repairFiles performs steps 1 to 4, and returns the segments to recover from.
func (r *repairer) repairFiles() (segments, error) {
	r.opts.Logger.Info("checking the data directory for damage", "dir", r.dir.root)
	resumed := r.damage.isRepairUnfinished()
	r.state = r.damage.beginRepair()
	l, v := &logRepair{repairEnv: r.repairEnv}, &viewRepair{repairEnv: r.repairEnv}
	if err := v.installSalvaged(); err != nil {
		return nil, err
	}

	if err := l.readHeaders(); err != nil {
		return nil, err
	}
	if err := v.inspect(l.list); err != nil {
		return nil, err
	}
	if err := l.verify(v); err != nil {
		return nil, err
	}
	v.plan(r.state, l.list)
	l.planEnd(r.state, v)

	if !resumed && r.damage.fresh == 0 && v.remains == nil && !r.state.hasLostState() {
		r.state = nil
		r.damage.cancelRepair()
		r.opts.Logger.Info("found no new loss of data")
	} else if err := r.damage.saveReport(); err != nil {
		return nil, err
	}

	if err := l.write(); err != nil {
		return nil, err
	}
	return l.list, v.salvage(r.state, l.list)
}

// changeDuringRepair is change for a view that may lack earlier changes, or reflect later ones.
func (t *txn) changeDuringRepair(r *repairState, h *header, body []byte, c *store.Change) (err error) {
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
	return t.change(h, body, c)
}

// finish performs step 6 on the recovered view v. A lossy recovery needs that step too.
func (r *repairer) finish(w sessionWriter, v *sessionView) (err error) {
	switch {
	case r.lossy:
		err = removeEmptiedSessions(w, v.db, &repairState{ReplayAll: true, ChangesFrom: unknownEnd})
	case r.state != nil:
		err = r.concludeReport(w, v)
	case !r.damage.report.RolledBack: // no earlier repair has stopped before its rollback either
		return nil
	}
	if err != nil {
		return err
	}

	if err := w.NoteRollback(); err != nil {
		return err
	}
	return r.damage.endRollback()
}

// concludeReport ends the repair that the report describes.
func (r *repairer) concludeReport(w sessionWriter, v *sessionView) error {
	if err := r.damage.nameAffected(); err != nil {
		return err
	}

	if r.state.hasLostState() {
		// The report has to name the sessions before any of them is removed.
		report := &r.damage.report
		r.state.Sessions = nameList{slices.Clone(report.Sessions), report.Affected}
		if err := r.damage.saveReport(); err != nil {
			return err
		}
		if err := removeEmptiedSessions(w, v.db, r.state); err != nil {
			return err
		}
	}

	if err := v.flush(); err != nil {
		return err
	}
	return r.damage.endRepair()
}

// removeEmptiedSessions removes the sessions that may have lost all their subscriptions. A client
// that is told that its session is present [MQTT-3.2.2-3] would not subscribe again.
func removeEmptiedSessions(w sessionWriter, db *pebble.DB, r *repairState) error {
	snap := db.NewSnapshot()
	defer snap.Close() //nolint:errcheck // read-only
	loss := view.Loss{ChangesFrom: r.ChangesFrom}
	err := view.EachSession(snap, func(sess *store.Session) error {
		hasSubscriptions := slices.ContainsFunc(sess.Subscriptions, func(s store.Subscription) bool { return s.Kind() != store.KindOwner })
		if hasSubscriptions || sess.Expiry == 0 || store.KindOf(sess.Client) == store.KindEvent {
			return nil
		}
		changed, err := loss.MayHaveChanged(snap, sess)
		if changed || r.ReplayAll {
			w.Change(&store.Change{Kind: store.Remove, Client: sess.Client, WillAt: store.Immediately}, nil, 0)
		}
		return err
	})
	if err != nil {
		return err
	}
	return w.awaitAppended()
}

// progress logs how far a step of a repair has come.
type progress struct {
	log                 *slog.Logger
	interrupted         func() error // may be nil
	step                string
	done, logged, total int64
	at                  time.Time
}

// newProgress begins a step.
func newProgress(o *Options, step string, totalBytes int64) *progress {
	o.Step(step)
	return &progress{log: o.Logger, interrupted: o.Interrupted, step: step, total: max(totalBytes, 1), at: time.Now()}
}

// add counts n bytes. It logs after each tenth of a large step, and every few seconds of a slow
// one. It returns an error if the repair should stop.
func (p *progress) add(n int64) error {
	p.done += n
	if p.done-p.logged >= max(p.total/10, 1<<20) || time.Since(p.at) > 5*time.Second {
		p.logged, p.at = p.done, time.Now()
		p.log.Info("repair in progress", "step", p.step, "percent", min(100*p.done/p.total, 100), "bytes", p.done)
	}
	if p.interrupted != nil {
		return p.interrupted()
	}
	return nil
}
