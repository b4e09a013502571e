package share

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Rewind moves a group to r.To, and waits until that is durable. The members stay connected, and
// finish the deliveries that are in flight. found is false if the group does not exist.
func (gs *Groups) Rewind(ctx context.Context, r *store.GroupRewind) (found bool, err error) {
	if gs.clustered {
		return gs.rewindInCluster(ctx, r)
	}
	g := gs.find(r.Filter)
	if g == nil {
		return false, nil
	}
	request := &rewindRequest{GroupRewind: r, group: g, done: make(chan error, 1)}
	if !g.rewind.CompareAndSwap(nil, request) {
		return true, store.ErrUnavailable
	}
	g.schedule()
	select {
	case err := <-request.done:
		return true, err
	case <-ctx.Done():
		return true, ctx.Err()
	}
}

// rewindInCluster has the store replace the group's generation. Each node then finds the new
// cursors in its assignment; see dispatcher.beginGenerationLocked.
func (gs *Groups) rewindInCluster(ctx context.Context, r *store.GroupRewind) (found bool, err error) {
	const poll = 20 * time.Millisecond
	for ; ; found = true {
		sh, err := gs.opts.Store.Share(r.Filter, 0)
		if err != nil || sh == nil {
			return false, err
		}
		if found && sh.Generation != r.Generation && sh.Since == r.Since {
			return true, nil
		}
		r.Generation = sh.Generation
		if err := gs.opts.Store.RewindShare(r); err != nil {
			return true, err
		}
		if !syncutil.Sleep(ctx, poll) {
			return true, ctx.Err()
		}
	}
}

// rewindRequest is a rewind on a standalone node.
type rewindRequest struct {
	*store.GroupRewind
	group *Group
	done  chan error
}

// applyRewind carries out a pending request. Only the task calls it, so no read is in progress.
func (g *Group) applyRewind() {
	r := g.rewind.Swap(nil)
	if r == nil {
		return
	}
	g.mu.Lock()
	g.since = r.Since
	g.moveToLocked(r.To)
	ch := g.takeProgressLocked()
	g.mu.Unlock()
	if ch == nil {
		r.done <- nil
		return
	}
	g.opts.Store.Change(ch, r, 0)
}

// Appended implements store.Completion.
func (r *rewindRequest) Appended(_ uint64, _ store.Position, err error) {
	r.group.mu.Lock()
	r.group.dirty = true // a concurrent Save may have written older progress afterward
	r.group.mu.Unlock()
	r.done <- err
}

func (g *Group) moveToLocked(to []store.Position) {
	g.sub.Start, g.dirty = nil, true
	g.early.Rewind()
	skip := func(at store.Position) bool {
		skipped := at.Below(to)
		if skipped {
			delete(g.outstanding, at)
		}
		return skipped
	}
	g.returned = slices.DeleteFunc(g.returned, skip)
	g.dispatcher.rewindLocked(to, skip)
	for _, m := range g.declined.list {
		if m.rec.Below(to) {
			g.settleLocked(m)
		}
	}
	g.removeSettledLocked()
	maps.DeleteFunc(g.qos2Started, func(at store.Position, _ struct{}) bool {
		_, unfinished := g.outstanding[at]
		return !unfinished
	})
}
