package local

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// Every Open verifies all checksums of the view. As long as the log starts at offset 0, a damaged
// view is simply replayed from it. Once a segment has been deleted, the view has the only copy of
// the state from that segment, and only the operator may give that up (Options.RebuildView).

// ErrViewDamaged is part of the error of a store that failed because it read a damaged file of its
// view.
var ErrViewDamaged = kv.ErrDamaged

// inspectView reads the extent of the view in dir without changing the view. The result has no
// database. The damage result says why the view cannot be used with the given log.
func (s *Store) inspectView(dir string, list segments) (v *sessionView, damage, err error) {
	v = new(sessionView)
	err = kv.Inspect(s.opts.FS, dir, v.readExtent)
	switch {
	case kv.IsDamage(err):
		return v, err, nil
	case err != nil:
		return nil, nil, fmt.Errorf("read the view in %s: %w", dir, err)
	case len(list) > 0 && v.state.next == 0 && list[0].base > 0:
		damage = errors.New("it is missing or empty")
	case len(list) > 0 && v.state.next < list[0].base:
		damage = fmt.Errorf("it ends at offset %d, before the start of the log", v.state.next)
	}
	return v, damage, nil
}

// prepareView moves a damaged view aside, so that recovery builds a new one. It reports whether
// that loses data.
func (s *Store) prepareView(list segments) (lossy bool, err error) {
	fsys, dir := s.opts.FS, s.path(ViewDir)
	v, damage, err := s.inspectView(dir, list)
	if err != nil {
		return false, err
	}
	if damage == nil {
		if len(list) > 0 && !s.opts.RebuildView {
			if err := s.checkLogStart(v, list[0]); err != nil {
				return false, err
			}
		}
		if v.state.next == 0 && len(list) > 1 {
			s.log.Info("the view is empty; building it from the log", "segments", len(list))
		}
		return false, kv.RemoveOptionsFiles(fsys, dir)
	}
	lossy = !list.isComplete()
	if lossy && !s.opts.RebuildView {
		return false, refuseRebuild(dir, damage, list)
	}
	aside := s.path(damagedViewPrefix + s.opts.Wall().UTC().Format("20060102T150405.000Z"))
	if err := fsys.Rename(dir, aside); errors.Is(err, fs.ErrNotExist) {
		aside = "none"
	} else if err != nil {
		return false, fmt.Errorf("move the damaged view aside: %w", err)
	}
	if lossy {
		s.log.Warn("rebuilding a damaged view from an incomplete log", "why", damage.Error(), "lost", describeLoss(list),
			"damaged_copy", aside,
			"hint", "remove --rebuild-view before the next startup; clients that lost their session must subscribe again")
	} else {
		s.log.Warn("rebuilding a damaged view from the log; nothing is lost", "why", damage.Error(), "damaged_copy", aside,
			"hint", "check the disk; the damaged copy may be deleted")
	}
	return lossy, kv.SyncDir(fsys, s.opts.Dir)
}

// isComplete reports whether the log still has its first segment.
func (l segments) isComplete() bool { return len(l) > 0 && l[0].base == 0 }

func refuseRebuild(dir string, damage error, list segments) error {
	return fmt.Errorf("%w: the view in %s is damaged (%w), and the log no longer holds everything that is needed to rebuild it; "+
		"a rebuild would lose %s; either %s, or accept the loss by starting once with rocketmqtt serve --rebuild-view, "+
		"which keeps the damaged files", store.ErrCorrupt, dir, damage, describeLoss(list), adviseRestore)
}

// describeLoss says what a view lacks if it is rebuilt from an incomplete log.
func describeLoss(list segments) string {
	const state = "sessions, subscriptions, wills, and retained, delayed and pending messages"
	if len(list) == 0 {
		return "all " + state
	}
	// The time cannot be converted, because the difference between the clocks was in the view.
	return fmt.Sprintf("the %s that were stored before %s by the store's clock (offset %d)",
		state, time.UnixMilli(list[0].created).UTC().Format(time.RFC3339), list[0].base)
}

// acceptLogStart makes the view accept a log that starts later than the view has recorded. A new
// view is replayed from that offset.
func (s *Store) acceptLogStart(first int64) error {
	v := s.view
	k := keptState{floor: first}
	if err := v.load(keyKeptState, k.decode); err != nil {
		return fmt.Errorf("read the state of kept messages: %w", err)
	}
	if v.state.next > 0 {
		s.log.Warn("giving up the messages in missing segments", "from_offset", v.first, "to_offset", first,
			"hint", "remove --rebuild-view before the next startup")
	}
	k.first, v.first = first, first
	return v.commitLogStart(&k)
}

// removeEmptySessions removes the sessions that have no subscriptions after a lossy rebuild. The
// log may show that a client resumed its session, but not what it had subscribed to before. If
// that client were told that its session is present [MQTT-3.2.2-3], it would not subscribe again.
func (s *Store) removeEmptySessions() error {
	q := store.ClientQuery{Limit: 1000}
	for {
		clients, next, err := s.Clients(&q)
		if err != nil {
			return err
		}
		w, removed := waiter{done: make(chan error, len(clients))}, 0
		for _, c := range clients {
			session, err := s.Load(c.Client)
			if err != nil {
				return err
			}
			if session != nil && len(session.Subscriptions) == 0 {
				s.Change(&store.Change{Kind: store.Remove, Client: c.Client, WillAt: store.Immediately}, &w, 0)
				removed++
			}
		}
		for range removed {
			if err := <-w.done; err != nil {
				return err
			}
		}
		if q.After = next; next == "" {
			return nil
		}
	}
}
