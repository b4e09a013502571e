package sessionlog

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// RewindShare implements store.Shares.
//
// A report can only advance a unit, so the rewind is a state record with a new generation of the
// group. Version 0.3 applies that record in the same way. The units keep their holders, which see
// the new generation and start again from the stored cursors, and progress that they report for the
// old generation is ignored. The base rule rejects the record if any report comes first.
func (g *groups) RewindShare(r *store.GroupRewind) error {
	var e effects
	defer e.run(g.env)
	done, err := g.view.keeper.Use()
	if err != nil {
		return err
	}
	defer done()
	defer g.queues.lockAll()()
	key := shareName(r.Filter)
	s, err := shareOf(g.view.db, g.queueOf(key), r.Filter)
	if err != nil || s == nil || s.created != r.Generation {
		return err
	}
	h, err := g.view.headOf(key)
	if err != nil {
		return err
	}
	s.rewind(r)
	g.writer.trySendState(key, &h, s.encode(nil), &e)
	return nil
}

func (s *share) rewind(r *store.GroupRewind) {
	// Each rewind is a record, so this stays below the offset that a successor is created at.
	s.created++
	s.start, s.since, s.order.byTopic = r.To, r.Since, nil
	for u := range s.units {
		un := &s.units[u]
		un.cursor = maxPositions(nil, r.To)
		un.redeliveries = slices.DeleteFunc(un.redeliveries, func(o redelivery) bool {
			return slices.ContainsFunc(r.To, func(to store.Position) bool { return to.Queue == o.at.Queue && o.at.Offset < to.Offset })
		})
	}
}

// trySendState appends a state record that follows h, unless the key's chain is busy.
func (w *writer) trySendState(key string, h *head, dump []byte, e *effects) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if q := w.queueOf(key); !w.closed && w.local[q].ready && w.chains[key] == nil {
		w.send(w.newChainLocked(key, q, h), kindState, view.AppendBytes(view.AppendBytes(nil, h.encode(nil)), dump), nil, e)
	}
}
