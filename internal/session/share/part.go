package share

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// part is this node's share of a group in a cluster. A group's messages are divided into partitions
// called units (store.ShareUnits), and each node dispatches the units that it holds. Nodes notify
// each other of their state by writing reports to the store. part tracks this node's units and
// reports. Group.mu guards all fields except the changed flag.
//
// A standalone node permanently holds all units and uses none of the other fields. It has no other
// node to report to, and a QoS 0 message that arrives right after SUBACK cannot wait for a report.
//
// A report is retried until the store accepts it, so it takes effect locally as soon as it is
// created. The node stops dispatching the units that the report releases, and forgets the messages
// that the report gives back.
type part struct {
	epoch     uint64 // the store.Shares.ShareEpoch in which the units and messages were acquired
	suspended bool   // the epoch may have ended, so QoS 1 and 2 messages wait
	units     store.Units
	changed   atomic.Bool // the assignment has to be read again with store.Shares.Share

	share           store.Share        // the last assignment read; Version is 0 if there is none
	report          *store.ShareReport // the report that the store has not accepted yet, or nil
	reporting       bool               // a report is being written
	reports         int                // the number of reports that the store has accepted
	reportedMembers int                // the Members field of the last accepted report
	joins           []chan error       // callers of Await that wait for the next report
}

// joinTimeout is how long a SUBSCRIBE waits for its membership to become visible to other nodes.
const joinTimeout = 5 * time.Second

// checkEpochLocked forgets the node's units and unacknowledged messages if the node was declared
// dead. Other nodes may have delivered those messages long ago, so dispatching or returning them
// would duplicate even QoS 2 messages. None is lost, because the store redelivers everything after
// the last report that it accepted.
func (g *Group) checkEpochLocked() {
	p := &g.part
	epoch, certain := g.opts.Store.ShareEpoch(g.name)
	if p.suspended && certain {
		g.resumed.Store(true)
		g.schedule()
	}
	p.suspended = !certain
	if epoch == p.epoch {
		return
	}
	p.epoch = epoch
	p.forgetAssignment()
	clear(g.outstanding)
	g.returned = nil
	g.resetModeLocked()
	g.declined.list, g.declined.bytes, g.exchange = nil, 0, offerExchange{}
	g.declined.lineup.Add(1)
}

func (p *part) forgetAssignment() {
	p.units, p.share, p.reportedMembers = 0, store.Share{}, 0
}

// Changed is the store.Events.GroupChanged callback. It makes the group reread its assignment.
func (gs *Groups) Changed(filter string) {
	if g := gs.find(filter); g != nil {
		g.scheduleSync()
	}
}

// scheduleSync makes the group's task call syncShare.
func (g *Group) scheduleSync() {
	g.part.changed.Store(true)
	g.schedule()
}

// syncShare applies the assignment from the store if it may have changed, and sends a report if one
// is needed. It returns false if the lookup failed. It can move cursors back, so only the task
// calls it, which guarantees that no read is in progress.
func (g *Group) syncShare() bool {
	if !g.groups.clustered || !g.part.changed.Swap(false) {
		return true
	}
	g.mu.Lock()
	g.checkEpochLocked()
	epoch, made, seen := g.part.epoch, g.part.reports, g.part.share.Version
	g.mu.Unlock()
	sh, err := g.opts.Store.Share(g.name, seen)
	if err != nil {
		g.part.changed.Store(true) // saveReport schedules the retry
		if !errors.Is(err, store.ErrUnavailable) && !errors.Is(err, store.ErrClosed) {
			g.opts.Log.Error("failed to look up a shared subscription", "group", g.name, "err", err)
		}
		return false
	}
	queues := g.opts.Store.Queues(g.sub.Filter)
	g.mu.Lock()
	g.checkEpochLocked()
	if g.part.epoch != epoch || g.part.reports != made {
		// the result is stale
		g.part.changed.Store(true)
		g.mu.Unlock()
		return g.syncShare()
	}
	g.applyShareLocked(sh, queues)
	g.readPeersLocked()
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

// applyShareLocked applies an assignment from the store. sh is nil if the group does not exist
// there.
func (g *Group) applyShareLocked(sh *store.Share, queues []store.Queue) {
	p := &g.part
	if sh == nil {
		p.forgetAssignment()
		g.applyModeLocked()
		return
	}
	if sh.Generation != p.share.Generation {
		g.dispatcher.beginGenerationLocked(sh)
	}
	p.share, p.reportedMembers = *sh, sh.Members
	// units can be missing if the session log has lost records
	p.units &= sh.Mine
	g.since = sh.Since
	g.qos2Started = map[store.Position]struct{}{}
	for _, at := range sh.QoS2Started {
		g.qos2Started[at] = struct{}{}
	}
	g.applyModeLocked()
	g.dispatcher.takeUnitsLocked(sh.Mine&^p.units&^g.releasedUnitsLocked(), queues)
}

func (g *Group) hasRemoteMembersLocked() bool {
	return slices.ContainsFunc(g.part.share.Peers, func(p store.SharePeer) bool { return p.Members > 0 })
}

// releasedUnitsLocked returns the units that the pending report releases.
func (g *Group) releasedUnitsLocked() store.Units {
	if g.part.report == nil {
		return 0
	}
	return g.part.report.Give
}

// redispatchLocked queues a message that another node dispatched and that has to be dispatched
// again.
func (g *Group) redispatchLocked(at store.Position) {
	if _, begun := g.qos2Started[at]; begun {
		return
	}
	if _, has := g.outstanding[at]; !has {
		g.outstanding[at] = struct{}{}
		g.returned = append(g.returned, at)
	}
}

// isReportDueLocked reports whether the other nodes need a report immediately.
func (g *Group) isReportDueLocked() bool {
	sh := &g.part.share
	return (len(g.members) > 0 && (sh.Members == 0 || (sh.Give&g.dispatcher.releasableLocked()|sh.Take) != 0)) || g.isLeavingLocked()
}

// isLeavingLocked reports whether the node is still leaving the group. That is the case if its last
// member has left, but it has yet to report this or to release its units or messages.
func (g *Group) isLeavingLocked() bool {
	return len(g.members) == 0 && (g.part.share.Members > 0 || g.dispatcher.releasableLocked() != 0 || len(g.returned) > 0)
}

// isUnusedLocked reports whether the group has no state left on this node.
func (g *Group) isUnusedLocked() bool {
	p := &g.part
	return len(g.members) == 0 && p.report == nil && p.reportedMembers == 0 && p.share.Mine == 0 && p.share.Members == 0 &&
		len(g.outstanding) == 0 && len(g.returned) == 0 && len(g.exchange.answers) == 0
}

// sendReport writes the pending report to the store, creating one if necessary. It does nothing
// while a write is in progress.
func (g *Group) sendReport() {
	g.mu.Lock()
	if g.part.reporting || g.ended {
		g.mu.Unlock()
		return
	}
	g.checkEpochLocked()
	if g.part.report == nil || g.part.report.Epoch != g.part.epoch {
		g.part.report = g.newReportLocked()
	}
	g.part.reporting = true
	r := g.part.report
	g.mu.Unlock()
	g.opts.Store.Report(r, reported{g}, 0)
}

// newReportLocked creates a report of the current state, and gives up the units and messages that
// the report releases.
func (g *Group) newReportLocked() *store.ShareReport {
	p := &g.part
	r := &store.ShareReport{
		Filter: g.name, Epoch: p.epoch, Start: g.founded, Since: g.since, Generation: p.share.Generation, Seen: p.share.Version,
		Members: len(g.members), Units: p.units, Give: p.share.Give & g.dispatcher.releasableLocked(), Take: p.share.Take,
		Exchange: g.takeExchangeLocked(), WantsOrder: g.wantsOrder,
	}
	if r.Members == 0 {
		r.Give, r.Take = g.dispatcher.releasableLocked(), 0
		r.Returned, g.returned = g.returned, nil
		for _, at := range r.Returned {
			delete(g.outstanding, at)
		}
	}
	g.dispatcher.fillReportLocked(r)
	p.units &^= r.Give
	for at := range g.outstanding {
		r.Outstanding = append(r.Outstanding, at)
	}
	g.dirty = false
	return r
}

// reported is the store.Completion for writing a report.
type reported struct{ g *Group }

// Appended implements store.Completion.
func (r reported) Appended(_ uint64, _ store.Position, err error) {
	g := r.g
	g.mu.Lock()
	p := &g.part
	p.reporting = false
	if err == nil {
		g.dispatcher.confirmReportLocked(p.report)
		p.reportedMembers, p.report = p.report.Members, nil
		p.reports++
	}
	if errors.Is(err, store.ErrTooLarge) {
		g.withdrawReportLocked()
	}
	joins := p.joins
	p.joins = nil
	g.mu.Unlock()
	for _, w := range joins {
		w <- err
	}
	if err != nil && !errors.Is(err, store.ErrTakenOver) && !errors.Is(err, store.ErrClosed) {
		g.opts.Log.Warn("failed to store the progress of a shared subscription; will retry", "group", g.name, "err", err)
	}
	// ErrTakenOver means that this node was declared dead, so reread the assignment and leave the
	// retry to saveReport
	if err == nil || errors.Is(err, store.ErrTakenOver) {
		g.scheduleSync()
	}
}

// withdrawReportLocked replaces a report that can never be stored with a later one, which lists
// fewer messages once members have acknowledged them.
func (g *Group) withdrawReportLocked() {
	if r := g.part.report; r.Epoch == g.part.epoch {
		for _, at := range r.Returned {
			g.redispatchLocked(at)
		}
	}
	g.part.report, g.dirty = nil, true
	g.part.changed.Store(true) // take the units that it released again
}

// Await blocks until the store has recorded that this node has a member in the group. From then on
// the group exists, and other nodes will not delete it.
func (g *Group) Await() error {
	t := time.NewTimer(joinTimeout)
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
			if err != nil && !errors.Is(err, store.ErrTakenOver) {
				return err
			}
		case <-t.C:
			return fmt.Errorf("%w: timed out after %v while joining the group %.200q", store.ErrUnavailable, joinTimeout, g.name)
		}
	}
}

// saveReport sends a report if the group has made progress or the previous report failed.
func (g *Group) saveReport() {
	g.mu.Lock()
	g.checkEpochLocked()
	needed := !g.part.reporting && (g.part.report != nil || g.dirty)
	g.mu.Unlock()
	if needed {
		g.sendReport()
	}
	if g.part.changed.Load() {
		g.schedule()
	}
}

// retire deletes a group that has no state left on this node.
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

// handoffTimeout is how long a shutdown waits while the node reports that it has no members left.
// After a timeout, the other nodes eventually find out on their own.
const handoffTimeout = 2 * time.Second

// AwaitHandoff waits until all groups have been handed off to the other nodes. It gives up when ctx
// is done or after handoffTimeout. All members must have left.
func (gs *Groups) AwaitHandoff(ctx context.Context) {
	gs.mu.Lock()
	if !gs.clustered || len(gs.byName) == 0 {
		gs.mu.Unlock()
		return
	}
	emptied := make(chan struct{})
	gs.emptied = emptied
	gs.mu.Unlock()
	t := time.NewTimer(handoffTimeout)
	defer t.Stop()
	select {
	case <-emptied:
	case <-t.C:
	case <-ctx.Done():
	}
}
