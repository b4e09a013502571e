package session

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// FindRetained returns a page of retained messages; see store.Retained.
func (c *Consumer) FindRetained(filter, after string) (recs []store.Record, next string, err error) {
	if !c.m.opts.Capabilities.Retain || !c.m.opts.Store.MayHaveRetained() {
		return nil, "", nil
	}
	return c.m.opts.Store.FindRetained(filter, after, nil, cursor.PageBytes)
}

// Retained returns the retained message of a topic, or nil if it has none. The result reflects
// every message that the session has been sent, which may take a request to RocketMQ.
func (c *Consumer) Retained(name string) (*store.Record, error) {
	if !c.m.opts.Capabilities.Retain {
		return nil, nil
	}
	// a QoS 0 message is delivered before it appears among the retained messages
	end, err := c.m.opts.Store.Watch(name)
	if err != nil {
		return nil, err
	}
	c.m.opts.Store.Unwatch(name)
	recs, _, err := c.m.opts.Store.FindRetained(name, "", end, 1)
	if err != nil || len(recs) == 0 {
		return nil, err
	}
	return &recs[0], c.m.opts.Store.AddPublishers(recs)
}

// IsIncoming reports whether a message came in over this bridge.
func (c *Consumer) IsIncoming(rec *store.Record) bool { return rec.Origin == c.origin }

// ClearRetained deletes a retained message on behalf of the remote broker.
func (c *Consumer) ClearRetained(name string) *mqtt.Error {
	_, fault := c.m.Publish(&store.Message{
		Topic: name, QoS: 1, Retain: true, Origin: c.origin, Publisher: store.NewPublisher(c.id, c.principal),
	})
	return fault
}

// RestoreRetained makes a message that has been delivered before the retained message again.
func (c *Consumer) RestoreRetained(m *store.Message) error {
	w := waiter{make(chan error, 1)}
	c.m.opts.Store.SetRetained(m, w, 0)
	return <-w.err
}

// EachUnseenDeletion calls visit for the deletions of retained messages that the session had not
// reached before Attach. It reads only the start and the end of a large backlog, and skips the
// queues that are unavailable.
func (c *Consumer) EachUnseenDeletion(filters []string, visit func(*store.Record)) {
	const maxPages, lastOffsets = 64, 1000
	query := &store.Query{Filters: filters, Match: func(name string) bool {
		return slices.ContainsFunc(filters, func(filter string) bool { return topic.Match(filter, name) })
	}}
	for _, at := range c.Before.Cursor {
		i := slices.IndexFunc(c.ends, func(end store.Position) bool { return end.Queue == at.Queue })
		for page := 0; i >= 0 && at.Offset < c.ends[i].Offset && page < 2*maxPages; page++ {
			if page == maxPages {
				at.Offset = max(at.Offset, c.ends[i].Offset-lastOffsets)
			}
			recs, next, _, err := c.m.opts.Store.Read(at, query, cursor.PageBytes)
			if err != nil {
				break
			}
			for j := range recs {
				if recs[j].Retain && len(recs[j].Payload) == 0 {
					visit(&recs[j])
				}
			}
			at.Offset = next
		}
	}
}

// HasUnsentRetained reports whether the session has yet to send a message that sets or deletes the
// retained message of a topic. It may read the log.
func (c *Consumer) HasUnsentRetained(name string) bool {
	c.mu.Lock()
	replaying := len(c.retained.replays) > 0
	behind := slices.DeleteFunc(slices.Clone(c.out.cursors.List), func(p cursor.Cursor) bool { return p.Live })
	waiting := c.out.resend.queuedMessagesLocked()
	c.mu.Unlock()
	if replaying {
		if rec, _ := c.Retained(name); rec != nil && !c.IsIncoming(rec) {
			return true
		}
	}
	// The messages in waiting are below the cursors, so the search has to begin at the first one.
	isUnsent := func(rec store.Record) bool {
		p := behind.Find(rec.Queue)
		return rec.Retain && rec.QoS > 0 && !c.IsIncoming(&rec) &&
			(p != nil && (p.Since != 0 || rec.Offset >= p.Next) || slices.Contains(waiting, rec.Position))
	}
	query := &store.Query{Filters: []string{name}, Match: func(other string) bool { return other == name }}
	for _, q := range c.m.opts.Store.Queues(name) {
		at, found := c.findFirstUnsent(q, behind, waiting)
		for found {
			recs, next, _, err := c.m.opts.Store.Read(at, query, cursor.PageBytes)
			if slices.ContainsFunc(recs, isUnsent) {
				return true
			}
			found, at.Offset = err == nil && next > at.Offset, next
		}
	}
	return false
}

func (c *Consumer) findFirstUnsent(q store.Queue, behind cursor.List, waiting []store.Position) (at store.Position, found bool) {
	if p := behind.Find(q); p != nil {
		var err error
		at, err = cursor.Locate(c.m.opts.Store, *p)
		found = err == nil
	}
	for _, p := range waiting {
		if p.Queue == q && (!found || p.Offset < at.Offset) {
			at, found = p, true
		}
	}
	return at, found
}
