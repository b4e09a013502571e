package transfer

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

func (e *exporter) writeGroups() error {
	groups, err := e.Store.Groups()
	if err != nil {
		return err
	}
	for i := range groups {
		if err := e.writeGroup(&groups[i]); err != nil {
			return fmt.Errorf("shared subscription %.200q: %w", groups[i].Filter, err)
		}
	}
	return nil
}

// progressOf returns the progress of a group in the form that a cluster uses, with one cursor per
// unit.
func (e *exporter) progressOf(g *store.Group) (*store.Share, error) {
	if e.Cluster != nil {
		if whole, err := e.Cluster.WholeShare(g.Filter); err != nil || whole != nil {
			return whole, err
		}
	}
	whole := &store.Share{Since: g.Since, Redo: g.Outstanding, Order: store.ShareOrder{ByTopic: g.ByTopic}}
	for u := range whole.At {
		whole.At[u] = g.Cursor
	}
	return whole, nil
}

// writeGroup writes the unacknowledged messages of a group, and then those that it has not
// dispatched. A QoS 2 delivery that has started belongs to a member's session [MQTT-4.8.2-4].
func (e *exporter) writeGroup(g *store.Group) error {
	_, filter, _, err := topic.ParseShare(g.Filter)
	if err != nil {
		return err
	}
	progress, err := e.progressOf(g)
	if err != nil {
		return err
	}
	if err := e.w.Write(exportfile.Record{Group: &exportfile.Group{Filter: g.Filter}}); err != nil {
		return err
	}
	handled := map[store.Position]bool{}
	for _, at := range g.QoS2Started {
		handled[at] = true
	}
	write := func(rec *store.Record) error {
		return e.writePending(exportfile.Pending{QoS: rec.QoS, Retain: rec.Retain}, rec)
	}
	slices.SortFunc(progress.Redo, func(a, b store.Position) int { return cmp.Compare(a.Offset, b.Offset) })
	for _, at := range progress.Redo {
		if handled[at] {
			continue
		}
		handled[at] = true
		rec, err := carrier.Get(e.Store, at)
		if err == nil {
			err = write(rec.For(filter, nil))
		}
		if err := e.leaveOutIfDeleted(g.Filter, err); err != nil {
			return err
		}
	}
	s := scan{
		owner: g.Filter, query: &store.Query{Filters: []string{filter}, Match: func(name string) bool { return topic.Match(filter, name) }},
	}
	defer s.unwatch(e.Store)
	if err := s.watch(e.Store, filter); err != nil {
		return err
	}
	for _, unit := range progress.At {
		s.cursors.Resume(unit, progress.Since, e.Store.Queues(filter))
	}
	return e.run(&s, func(rec *store.Record) error {
		if !rec.MayWait() || slices.Contains(g.SentEarly, rec.Position) || handled[rec.Position] || progress.HasDispatched(rec) {
			return nil
		}
		return write(rec)
	})
}
