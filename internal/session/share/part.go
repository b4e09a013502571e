package share

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// part is a group's part among several processes: which units of the messages are this one's, and what it tells the others. A process that shares its store with no other has all
// units for ever, and uses nothing else: there is nobody to report to, and a message of QoS 0 that comes right after SUBACK cannot wait for an answer. Group.mu guards it, but for changed.
//
// A report is made again until the store has it, so what is in it is not this process's any more from when it is made: units that it gives are not handed out,
// and messages that it gives back are forgotten here.
type part struct {
	units   store.Units
	ahead   [store.ShareUnits][]store.Position // where units are that are ahead of the group's cursors; nil: they are not
	changed atomic.Bool                        // store.Shares.Share is to be looked at

	share           store.Share        // as looked at last; Version 0: not yet, or there is none
	report          *store.ShareReport // that the store does not have yet; nil: none
	reporting       bool               // it is on its way there
	reports         int                // reports that the store has
	reportedMembers int                // Members of the last of them
	joins           []chan error       // of those who wait for a report to get there
}

// joinPatience is how long a SUBSCRIBE waits until other processes can know that the group has a member.
const joinPatience = 5 * time.Second

// isMineLocked says whether the record at p is this process's to hand out.
func (g *Group) isMineLocked(p store.Position) bool {
	if p.Offset < 0 {
		return true
	}
	u := store.UnitOf(p)
	return g.part.units.Has(u) && !cursor.Below(p, g.part.ahead[u])
}

// Changed is told that this process's part in a group may have changed.
func (gs *Groups) Changed(filter string) {
	if g := gs.find(filter); g != nil {
		g.scheduleLook()
	}
}

// scheduleLook has the group's part looked at by its task.
func (g *Group) scheduleLook() {
	g.part.changed.Store(true)
	g.schedule()
}

// followShare makes this process's part what the store says, and answers with a report if one is due. It is the task's, as all that moves cursors back: nobody reads
// meanwhile. false: it failed.
func (g *Group) followShare() bool {
	if !g.groups.clustered || !g.part.changed.Swap(false) {
		return true
	}
	g.mu.Lock()
	made, seen := g.part.reports, g.part.share.Version
	g.mu.Unlock()
	sh, err := g.opts.Store.Share(g.name, seen)
	if err != nil {
		switch {
		case errors.Is(err, store.ErrAway):
			g.part.changed.Store(true) // saveReport has it looked at again
		case !errors.Is(err, store.ErrClosed):
			g.opts.Log.Error("a shared subscription cannot be looked up", "group", g.name, "err", err)
		}
		return false
	}
	queues := g.opts.Store.Queues(g.sub.Filter)
	g.mu.Lock()
	if g.part.reports != made { // what was read is older than what was said
		g.part.changed.Store(true)
		g.mu.Unlock()
		return g.followShare()
	}
	g.applyShareLocked(sh, queues)
	due, over := g.isReportDueLocked(), g.isUnusedLocked()
	g.mu.Unlock()
	switch {
	case over:
		g.groups.retire(g)
	case due:
		g.sendReport()
	}
	return true
}

// applyShareLocked takes over what the store says of the group; nil: it is not there.
func (g *Group) applyShareLocked(sh *store.Share, queues []store.Queue) {
	p := &g.part
	if sh == nil {
		p.units, p.ahead, p.share, p.reportedMembers = 0, [store.ShareUnits][]store.Position{}, store.Share{}, 0
		return
	}
	if sh.Born != p.share.Born {
		p.units = 0
	}
	p.share, p.reportedMembers = *sh, sh.Members
	p.units &= sh.Mine // the rest others took away, since they took this process for dead
	g.since = sh.Since
	g.exact = map[store.Position]struct{}{}
	for _, at := range sh.Exact {
		g.exact[at] = struct{}{}
	}
	if taken := sh.Mine &^ p.units &^ g.givenUnitsLocked(); taken != 0 {
		g.takeUnitsLocked(taken, queues)
	}
	for _, at := range sh.Redo {
		g.oweAgainLocked(at)
	}
	slices.SortFunc(g.returned, func(a, b store.Position) int { return cmp.Compare(a.Offset, b.Offset) })
}

// givenUnitsLocked are the units that a report gives which the store does not have yet.
func (g *Group) givenUnitsLocked() store.Units {
	if g.part.report == nil {
		return 0
	}
	return g.part.report.Give
}

// oweAgainLocked has a message handed out again that another process had handed out.
func (g *Group) oweAgainLocked(at store.Position) {
	if _, begun := g.exact[at]; begun {
		return
	}
	if _, has := g.outstanding[at]; !has {
		g.outstanding[at] = struct{}{}
		g.returned = append(g.returned, at)
	}
}

// takeUnitsLocked begins to hand out units where they stand. A cursor that is ahead of that goes back; then the units that were there are ahead of it.
func (g *Group) takeUnitsLocked(units store.Units, queues []store.Queue) {
	p := &g.part
	if p.units == 0 { // what the cursors say was of units that are others' now
		g.cursors = nil
	}
	for u := range store.ShareUnits {
		if !units.Has(u) {
			continue
		}
		p.ahead[u] = slices.Clone(p.share.At[u])
		for _, at := range p.share.At[u] {
			if !slices.Contains(queues, at.Queue) {
				queues = append(queues, at.Queue)
			}
		}
	}
	for _, q := range queues {
		g.rewindCursorLocked(q, units)
	}
	p.units |= units
	g.dirty = true
	g.schedule()
}

// rewindCursorLocked has the cursor in q be where the first of some units is that are taken.
func (g *Group) rewindCursorLocked(q store.Queue, units store.Units) {
	to, known := g.firstOffsetLocked(q, units)
	pl := g.cursors.Find(q)
	switch {
	case pl == nil && (g.part.units != 0 || !known): // nothing was dealt with there
		g.cursors = append(g.cursors, cursor.Cursor{Queue: q, Since: g.since})
	case pl == nil:
		g.cursors = append(g.cursors, cursor.Cursor{Queue: q, Next: to})
	case pl.Since != 0:
	default:
		is := pl.Next
		if pl.Live {
			is = max(is, g.opts.Router.Done(q))
		}
		if known && to >= is {
			return
		}
		g.putAheadLocked(store.Position{Queue: q, Offset: is})
		*pl = cursor.Cursor{Queue: q, Next: to}
		if !known {
			*pl = cursor.Cursor{Queue: q, Since: g.since}
		}
	}
}

// firstOffsetLocked is the lowest place in q of some units as the store has it; not known: one of them begins with the queue, or the group.
func (g *Group) firstOffsetLocked(q store.Queue, units store.Units) (offset int64, known bool) {
	known = true
	found := false
	for u := range store.ShareUnits {
		if !units.Has(u) {
			continue
		}
		i := slices.IndexFunc(g.part.share.At[u], func(p store.Position) bool { return p.Queue == q })
		if i < 0 {
			known = false
			continue
		}
		if at := g.part.share.At[u][i].Offset; !found || at < offset {
			offset, found = at, true
		}
	}
	return offset, known
}

// putAheadLocked says that the units which this process has have dealt with what is below at.
func (g *Group) putAheadLocked(at store.Position) {
	for u := range store.ShareUnits {
		if !g.part.units.Has(u) {
			continue
		}
		v := &g.part.ahead[u]
		if i := slices.IndexFunc(*v, func(p store.Position) bool { return p.Queue == at.Queue }); i < 0 {
			*v = append(*v, at)
		} else {
			(*v)[i].Offset = max((*v)[i].Offset, at.Offset)
		}
	}
}

// isReportDueLocked says whether the others are to be told something at once.
func (g *Group) isReportDueLocked() bool {
	p := &g.part
	sh := &p.share
	return len(g.members) > 0 && (sh.Members == 0 || (sh.Give&p.units|sh.Take) != 0) || g.isLeavingLocked()
}

// isLeavingLocked says that no member is left, and that others do not know all of that.
func (g *Group) isLeavingLocked() bool {
	return len(g.members) == 0 && (g.part.share.Members > 0 || g.part.units != 0 || len(g.returned) > 0)
}

// isUnusedLocked says that nothing of the group is left in this process.
func (g *Group) isUnusedLocked() bool {
	p := &g.part
	return len(g.members) == 0 && p.report == nil && p.reportedMembers == 0 && p.share.Mine == 0 && p.share.Members == 0 && len(g.outstanding) == 0 && len(g.returned) == 0
}

// sendReport makes a report, if there is none under way, and hands it to the store.
func (g *Group) sendReport() {
	g.mu.Lock()
	if g.part.reporting || g.ended {
		g.mu.Unlock()
		return
	}
	if g.part.report == nil {
		g.part.report = g.newReportLocked()
	}
	g.part.reporting = true
	r := g.part.report
	g.mu.Unlock()
	g.opts.Store.Report(r, reported{g}, 0)
}

// newReportLocked is what there is to tell.
func (g *Group) newReportLocked() *store.ShareReport {
	p := &g.part
	r := &store.ShareReport{
		Filter: g.name, Start: g.founded, Since: g.since, Born: p.share.Born, Seen: p.share.Version,
		Members: len(g.members), Units: p.units, Cursor: g.cursors.Positions(g.opts.Router.Done),
		Give: p.share.Give & p.units, Take: p.share.Take,
	}
	if r.Members == 0 {
		r.Give, r.Take = p.units, 0
		r.Back, g.returned = g.returned, nil
		for _, at := range r.Back {
			delete(g.outstanding, at)
		}
	}
	if len(r.Cursor) > 0 { // a group that the log has lost goes on where it is
		r.Start = r.Cursor
	}
	for u := range store.ShareUnits {
		if v := g.trimAheadLocked(u, r.Cursor); v != nil {
			r.Ahead = append(r.Ahead, store.ShareAhead{Unit: u, At: v})
		}
	}
	p.units &^= r.Give
	for at := range g.outstanding {
		r.Outstanding = append(r.Outstanding, at)
	}
	g.dirty = false
	return r
}

// trimAheadLocked returns a copy of where unit u is ahead of next, and forgets the rest.
func (g *Group) trimAheadLocked(u int, next []store.Position) []store.Position {
	v := &g.part.ahead[u]
	*v = slices.DeleteFunc(*v, func(p store.Position) bool {
		return !g.part.units.Has(u) || cursor.Has(next, p.Queue) && !slices.ContainsFunc(next, func(c store.Position) bool { return c.Queue == p.Queue && c.Offset < p.Offset })
	})
	if len(*v) == 0 {
		*v = nil
	}
	return slices.Clone(*v)
}

// reported is told what became of a report.
type reported struct{ g *Group }

// Appended implements store.Completion.
func (r reported) Appended(_ uint64, _ store.Position, err error) {
	g := r.g
	g.mu.Lock()
	p := &g.part
	p.reporting = false
	if err == nil {
		p.reportedMembers, p.report = p.report.Members, nil
		p.reports++
	}
	joins := p.joins
	p.joins = nil
	g.mu.Unlock()
	for _, w := range joins {
		w <- err
	}
	if err != nil && !errors.Is(err, store.ErrTaken) && !errors.Is(err, store.ErrClosed) {
		g.opts.Log.Warn("other processes are not told how far a shared subscription is; it is tried again", "group", g.name, "err", err)
	}
	if err == nil || errors.Is(err, store.ErrTaken) { // this process was taken for dead: that is to be read; and it is told again with the next progress
		g.scheduleLook()
	}
}

// Await returns when the other processes can know that this one has a member of the group, so that the group is there and does not end.
func (g *Group) Await() error {
	t := time.NewTimer(joinPatience)
	defer t.Stop()
	for {
		g.mu.Lock()
		if !g.groups.clustered || g.part.reportedMembers > 0 {
			g.mu.Unlock()
			return nil
		}
		w := make(chan error, 1)
		g.part.joins = append(g.part.joins, w)
		g.mu.Unlock()
		g.sendReport()
		select {
		case err := <-w:
			if err != nil && !errors.Is(err, store.ErrTaken) {
				return err
			}
		case <-t.C:
			return fmt.Errorf("%w: nobody can tell within %v whether the group %.200q is there", store.ErrAway, joinPatience, g.name)
		}
	}
}

// saveReport tells how far the group is, if that has changed, or what could not be told.
func (g *Group) saveReport() {
	g.mu.Lock()
	tell := !g.part.reporting && (g.part.report != nil || g.dirty)
	g.mu.Unlock()
	if tell {
		g.sendReport()
	}
	if g.part.changed.Load() {
		g.schedule()
	}
}

// retire forgets a group of which nothing is left in this process.
func (gs *Groups) retire(g *Group) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.ended || !g.isUnusedLocked() {
		return
	}
	g.ended = true
	delete(gs.byName, g.name)
	g.opts.Router.Remove(&g.sub)
	if len(gs.byName) == 0 && gs.emptied != nil {
		close(gs.emptied)
		gs.emptied = nil
	}
}

// leavePatience is how long a process that stops waits until the others know that it has no members any more. If they do not, they find out.
const leavePatience = 2 * time.Second

// Settle waits until the other processes have what this one's groups were about, or ctx ends; there are no members any more.
func (gs *Groups) Settle(ctx context.Context) {
	gs.mu.Lock()
	if !gs.clustered || len(gs.byName) == 0 {
		gs.mu.Unlock()
		return
	}
	emptied := make(chan struct{})
	gs.emptied = emptied
	gs.mu.Unlock()
	t := time.NewTimer(leavePatience)
	defer t.Stop()
	select {
	case <-emptied:
	case <-t.C:
	case <-ctx.Done():
	}
}
