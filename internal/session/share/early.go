package share

import (
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// dispatchEarlyLocked gives the early copy of a queued QoS 0 message to a member if the group is
// keeping up. Otherwise its record delivers it; see store.Record.IsEarly.
func (g *Group) dispatchEarlyLocked(rec *store.Record) {
	at := rec.PublishedAt()
	if c := g.dispatcher.liveCursorLocked(rec); c != nil && len(g.declined.list) == 0 {
		next := max(c.Next, g.opts.Router.Done(at.Queue))
		if at.Offset < next { // the record came first
			return
		}
		if g.early.Admits(next) && g.offerLocked(rec) == Sent {
			g.early.NoteSent(at.Offset)
			g.dirty = true
			return
		}
	}
	g.early.NoteUnsent(at.Offset)
}

func (d *roundRobin) liveCursorLocked(rec *store.Record) *cursor.Cursor {
	if !d.cursors.Live() {
		return nil
	}
	return d.cursors.Find(rec.Queue)
}

// liveCursorLocked looks at all lanes, because they share Group.early.
func (d *byTopic) liveCursorLocked(rec *store.Record) *cursor.Cursor {
	for _, l := range d.each {
		if !l.cursors.Live() {
			return nil
		}
	}
	if l := d.lanes[store.TopicUnitOf(rec.Topic)]; l != nil && l.isOpen() && !l.redoDue {
		return l.cursors.Find(rec.Queue)
	}
	return nil
}
