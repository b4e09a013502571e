package transfer

import (
	"errors"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The backlog of a shared subscription is imported as a list of unacknowledged messages, which the
// group dispatches before it reads the log. The first member that is imported creates the group
// together with that list, so an interruption loses either both or neither. A group that already
// exists gets no backlog, because its members are not the ones that the messages were pending for.

const aGroup = "shared subscription"

// maxGroupBacklog returns how many messages a group's list may hold. The list is rewritten whenever
// the group's progress is stored, and in a cluster it must fit into one record of the session log.
func (im *importer) maxGroupBacklog() int {
	if im.Cluster != nil {
		return 50_000
	}
	return 1_000_000
}

func (im *importer) beginGroup(g *exportfile.Group) {
	if !im.isRepeated(aGroup, g.Filter) {
		im.current = im.newBacklog(g.Filter)
	}
}

// joinedGroup is a group that the session being written is a member of.
type joinedGroup struct {
	store.Group
	filter  string   // without "$share/name/"
	backlog *backlog // nil unless this session has created the group with it
}

// join writes a shared subscription. importer.groupsMu must be held.
func (w *sessionWriter) join(sub *store.Subscription, filter string) error {
	g := joinedGroup{filter: filter, Group: store.Group{
		Filter: sub.Filter, Members: []string{w.backlog.owner}, Founded: sub.Start, Since: sub.Since, Cursor: sub.Start,
	}}
	if b := w.groups[sub.Filter]; b != nil && b.added > 0 {
		exists, err := w.groupExists(sub.Filter)
		err = errors.Join(err, b.wait())
		if err != nil {
			return err
		}
		if exists {
			b.leaveOut(w.importer, "the shared subscription already exists on this broker")
			delete(w.groups, sub.Filter)
		} else {
			g.backlog = b
		}
	}
	w.change(store.Change{Kind: store.Subscribe, Subscription: *sub})
	if g.backlog != nil {
		for _, in := range g.backlog.listed {
			if in.QoS > 0 {
				g.Outstanding = append(g.Outstanding, in.At)
			}
		}
		if err := w.writeGroupBacklog(&g.Group); err != nil {
			return err
		}
	} else if err := w.createInCluster(&g.Group); err != nil {
		return err
	}
	w.joined = append(w.joined, g)
	return nil
}

// createInCluster creates a group that has no backlog. Otherwise it would begin only at the
// subscription of the first member that connects, which may be later than the import.
func (w *sessionWriter) createInCluster(g *store.Group) error {
	if w.Cluster == nil {
		return nil
	}
	if whole, err := w.Cluster.WholeShare(g.Filter); err != nil || whole != nil {
		return err
	}
	return w.writeGroupBacklog(g)
}

func (im *importer) groupExists(filter string) (bool, error) {
	if im.Cluster == nil {
		return im.Groups.Exists(filter), nil
	}
	whole, err := im.Cluster.WholeShare(filter)
	if err != nil || (whole != nil && (whole.Members > 0 || len(whole.Redo) > 0)) {
		return true, err
	}
	groups, err := im.Store.Groups()
	return slices.ContainsFunc(groups, func(g store.Group) bool { return g.Filter == filter }), err
}

func (w *sessionWriter) writeGroupBacklog(g *store.Group) error {
	if w.Cluster == nil {
		w.change(store.Change{
			Kind: store.GroupProgress, Subscription: store.Subscription{Filter: g.Filter, Start: g.Founded},
			Cursor: g.Cursor, Outstanding: g.Outstanding,
		})
		return nil
	}
	// The membership must be durable first, because a cluster deletes groups without members.
	if err := w.writes.Wait(); err != nil {
		return err
	}
	report := func(r *store.ShareReport) error {
		_, err := store.Await(func(done store.Completion) { w.Store.Report(r, done, 0) })
		return err
	}
	// Only a report with a connected member creates a group. The second report takes that member
	// back, and returns the messages as a node does when a member has left.
	if err := report(&store.ShareReport{Filter: g.Filter, Start: g.Founded, Since: g.Since, Members: 1}); err != nil {
		return err
	}
	whole, err := w.Cluster.WholeShare(g.Filter)
	if err != nil || whole == nil {
		return errors.Join(err, store.ErrUnavailable)
	}
	return report(&store.ShareReport{Filter: g.Filter, Generation: whole.Generation, Returned: g.Outstanding})
}

// finishGroups adds a session that has been imported completely to this node's groups.
func (w *sessionWriter) finishGroups() (err error) {
	for i := range w.joined {
		g := &w.joined[i]
		w.Groups.AddImported(&g.Group, g.filter)
		if g.backlog != nil {
			delete(w.groups, g.Filter)
			w.count(g.backlog.countImported)
			err = errors.Join(err, w.journal.add(aGroup, g.Filter))
		}
	}
	return err
}
