package share

import (
	"cmp"
	"errors"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file holds the steps that both dispatchers use.

// dispatchLocked gives rec to a member, or sets it aside if all of them decline it. It returns
// false if the message has to wait.
func (g *Group) dispatchLocked(rec *store.Record) bool {
	lineup := g.declined.lineup.Load()
	if len(g.declined.list) > 0 && g.declined.reviewed != lineup && rec.MayWait() {
		return false // the task is about to dispatch older messages
	}
	switch answer := g.offerLocked(rec); answer {
	case Denied:
		return g.declineLocked(rec, drop.NoReader, lineup)
	case TooLarge:
		return g.declineLocked(rec, drop.TooLarge, lineup)
	default:
		return answer != Full
	}
}

// offerLocked offers rec to the members, unless it may belong to another node by now.
func (g *Group) offerLocked(rec *store.Record) Answer {
	if g.part.suspended && rec.MayWait() {
		return Full
	}
	return g.dispatcher.offerLocked(rec)
}

// skipQoS0Locked marks the QoS 0 messages below the given offset as handled.
func (g *Group) skipQoS0Locked(q store.Queue, next int64) {
	if g.pastQoS0 == nil {
		g.pastQoS0 = map[store.Queue]int64{}
	}
	g.pastQoS0[q] = max(g.pastQoS0[q], next)
}

func (g *Group) noteMissed(from store.Position, offsets int64) {
	g.opts.Dropped.DropUnread(g.name, from, offsets, drop.Deleted)
	g.opts.Log.Warn("messages expired from the log before the shared subscription read them", "group", g.name,
		"offsets", offsets, "hint", cursor.MissedHint)
}

// noteReadFailure handles a failed read from the store. The queue is retried later and does not
// block the others. It reports whether the task should run again immediately.
func (g *Group) noteReadFailure(from store.Position, err error) (again bool) {
	if errors.Is(err, store.ErrClosed) {
		return false
	}
	if !errors.Is(err, store.ErrUnavailable) {
		g.opts.Log.Error("failed to read for a shared subscription; will retry", "group", g.name, "offset", from.Offset, "err", err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.readErr, g.readErrAt = err, from
	g.dispatcher.markUnavailableLocked(from.Queue)
	return true
}

func cursorsAt(positions []store.Position) (all cursor.List) {
	for _, at := range positions {
		all = append(all, cursor.Cursor{Queue: at.Queue, Next: at.Offset})
	}
	return all
}

// removeNearFront is like slices.Delete for one element, but its cost is proportional to i.
func removeNearFront[E any](list []E, i int) []E {
	copy(list[1:], list[:i])
	return list[1:]
}

func sortByOffset(list []store.Position) {
	slices.SortFunc(list, func(a, b store.Position) int { return cmp.Compare(a.Offset, b.Offset) })
}
