package session

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

// FindRetained returns a page of retained messages; see store.Retained. The first page includes
// the node's $SYS values.
func (c *Consumer) FindRetained(filter, after string) (recs []store.Record, next string, err error) {
	if !c.m.opts.Capabilities.Retain {
		return nil, "", nil
	}
	recs, next, err = store.FindRetainedAfterLag(c.lookups, c.m.opts.Store, filter, after, nil, min(cursor.PageBytes, c.Share()))
	if after == "" {
		recs = append(recs, c.findStatus(filter)...)
	}
	return recs, next, err
}

func (c *Consumer) findStatus(filter string) []store.Record {
	if !strings.HasPrefix(filter, "$SYS") {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(c.env.sys.All()), func(rec store.Record) bool { return !topic.Match(filter, rec.Topic) })
}

// Retained returns the retained message of a topic, or nil if it has none. The result reflects
// every message that the session has been sent, which may take a request to RocketMQ.
func (c *Consumer) Retained(name string) (*store.Record, error) {
	if !c.m.opts.Capabilities.Retain {
		return nil, nil
	}
	if recs := c.findStatus(name); len(recs) > 0 {
		return &recs[0], nil
	}
	// a QoS 0 message is delivered before it appears among the retained messages
	end, err := c.m.opts.Store.Watch(name)
	if err != nil {
		return nil, err
	}
	c.m.opts.Store.Unwatch(name)
	recs, _, err := store.FindRetainedAfterLag(c.lookups, c.m.opts.Store, name, "", end, 1)
	if err != nil || len(recs) == 0 {
		return nil, err
	}
	return &recs[0], c.m.opts.Store.AddPublishers(recs)
}

// IsIncoming reports whether a message came in over this bridge.
func (c *Consumer) IsIncoming(rec *store.Record) bool { return rec.Origin == c.origin }

// ClearRetained deletes a retained message on behalf of the remote broker.
func (c *Consumer) ClearRetained(name string) *mqtt.Error {
	publish := c.m.publishChecked
	if topic.TooDeep(name) { // an earlier version stored it, and the bridge would retry forever
		publish = c.m.publishUnchecked
	}
	_, fault := publish(&store.Message{
		Topic: name, QoS: 1, Retain: true, Origin: c.origin, Publisher: store.NewPublisher(c.id, c.principal),
	}, false)
	return fault
}

// RecoverRetained delivers a value that the remote broker has from here, without sending it back.
// It then retains the value as one that was published here.
func (c *Consumer) RecoverRetained(p *mqtt.Publish, name string) error {
	m := store.Message{
		Topic: name, Payload: p.Payload, Forward: p.Forward, QoS: 1, Retain: true, Publisher: store.NewPublisher(c.id, c.principal),
	}
	if p.HasMessageExpiry {
		m.Expires = c.m.now() + 1000*int64(p.MessageExpiry)
	}
	incoming := m
	incoming.Origin = c.origin
	if _, fault := c.m.publishChecked(&incoming, false); fault != nil {
		return fault
	}
	return c.RestoreRetained(&m)
}

// RestoreRetained sets or deletes a retained message without delivering anything.
func (c *Consumer) RestoreRetained(m *store.Message) error {
	w := store.NewWaiter()
	c.m.opts.Store.SetRetained(m, w, 0)
	return w.Wait()
}

const maxScans = 64

// limitedReader limits the concurrent reads of consumers. They take turns where memory is scarce,
// because they start together and a page can be a single large message.
type limitedReader struct {
	log   store.PageReader
	slots chan struct{}
}

// Read implements store.PageReader.
func (r limitedReader) Read(from store.Position, q *store.Query, maxBytes int) (recs []store.Record, next, missed int64, err error) {
	r.slots <- struct{}{}
	defer func() { <-r.slots }()
	return r.log.Read(from, q, maxBytes)
}

// EachUnseenDeletion calls visit for the deletions of retained messages that the session had not
// reached before Attach. It reads only the start and the end of a large backlog, and skips the rest
// of a queue that cannot be read, so the caller must conclude nothing from a deletion's absence.
// Missing one leaves a value in place, whereas waiting would hold up all other messages.
func (c *Consumer) EachUnseenDeletion(filters []string, visit func(*store.Record)) {
	const maxPages, lastOffsets = 64, 1000
	log := limitedReader{c.m.opts.Store, c.m.consumers.scans}
	query := &store.Query{Filters: filters, Match: func(name string) bool {
		return slices.ContainsFunc(filters, func(filter string) bool { return topic.Match(filter, name) })
	}}

	for _, from := range c.Before.Cursor {
		i := slices.IndexFunc(c.ends, func(end store.Position) bool { return end.Queue == from.Queue })
		if i < 0 {
			continue
		}
		scan := &store.Scan{Log: log, Query: query, From: from, To: c.ends[i].Offset, MaxPages: maxPages}
		if err := eachDeletion(scan, visit); errors.Is(err, store.ErrPageLimit) {
			scan.From.Offset = max(scan.From.Offset, scan.To-lastOffsets)
			_ = eachDeletion(scan, visit) // the search of this queue ends either way
		}
	}
}

func eachDeletion(scan *store.Scan, visit func(*store.Record)) error {
	for rec, err := range scan.Records(context.Background()) {
		if err != nil {
			return err
		}
		if rec.Retain && len(rec.Payload) == 0 {
			visit(rec)
		}
	}
	return nil
}

// EachImportedChange calls visit for the messages with the RETAIN flag in the imported backlog,
// which HasUnsentRetained does not search. If it cannot read them all, HasUnsentRetained returns
// the error until that backlog has been sent.
func (c *Consumer) EachImportedChange(visit func(*store.Record)) {
	if b, found := c.Before.Imported(); found {
		c.importedErr = c.scanImported(b, visit)
	}
}

func (c *Consumer) scanImported(b store.Imported, visit func(*store.Record)) (failure error) {
	log := c.m.opts.Store
	if _, err := log.Watch(b.Topic); err != nil {
		return err
	}
	defer log.Unwatch(b.Topic)

	scan := b.Scan(limitedReader{log, c.m.consumers.scans})
	scan.StallTimeout = store.LongStallTimeout
	for wrapped, err := range scan.Records(context.Background()) {
		if err != nil {
			return err
		}
		switch rec, err := carrier.Unwrap(log, wrapped); {
		case errors.Is(err, store.ErrExpired): // it will not be sent
		case err != nil:
			failure = err
		case rec.Retain:
			visit(&rec)
		}
	}
	return failure
}

// HoldsQoS0 reports whether a QoS 0 message of a topic is waiting in memory behind the backlog.
func (c *Consumer) HoldsQoS0(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.out.order.state.get().backlogTopics[name] > 0
}

// HasUnsentRetained reports whether the session has yet to send a message that sets or deletes the
// retained message of a topic. It ignores the messages below from, and may read the log.
//
// If the backlog cannot be read, the position of the topic's current value gives the answer. A
// deletion leaves no such trace, so without a value the answer is unknown, which is an error.
func (c *Consumer) HasUnsentRetained(name string, from []store.Position) (found bool, failure error) {
	unsent := c.snapshotUnsent()
	isUnsentChange := func(rec *store.Record) bool {
		// No Local keeps a bridge from sending a message back.
		isSentFromLog := rec.MayWait() && !c.IsIncoming(rec)
		return rec.Retain && isSentFromLog && !rec.Below(from) && unsent.includes(rec.Position)
	}

	found, err := c.searchUnsent(name, &unsent, isUnsentChange)
	failure = cmp.Or(unsent.importedErr, err)
	if found || failure == nil {
		return found, nil
	}

	// A part of the backlog could not be read, so the current value has to decide.
	current, _, err := c.FindRetained(name, "")
	if err != nil || len(current) == 0 {
		return false, failure
	}
	rec := &current[0]
	if !c.IsIncoming(rec) && !unsent.hasOffsetsFor(rec.Queue) {
		return false, failure
	}
	return isUnsentChange(rec), nil
}

// unsentMessages describes what a consumer has yet to send. It is a copy, so that the log can be
// read without link.mu.
type unsentMessages struct {
	behind      cursor.List      // the cursors that are not live
	resends     []store.Position // these are below the cursors
	importedErr error            // set while an imported backlog that could not be read is unsent
}

func (c *Consumer) snapshotUnsent() (u unsentMessages) {
	c.mu.Lock()
	defer c.mu.Unlock()
	u.behind = slices.DeleteFunc(slices.Clone(c.out.cursors.List), func(p cursor.Cursor) bool { return p.Live })
	u.resends = c.out.resend.queuedMessagesLocked()
	if c.importedErr != nil && c.out.hasImportedLocked() {
		u.importedErr = c.importedErr
	}
	return u
}

// includes reports whether the message at the given position is unsent. If the cursor of its queue
// holds only a time, every message counts, so the caller has to start at cursor.Locate.
func (u *unsentMessages) includes(at store.Position) bool {
	p := u.behind.Find(at.Queue)
	isUnread := p != nil && (p.Since != 0 || at.Offset >= p.Next)
	return isUnread || slices.Contains(u.resends, at)
}

// hasOffsetsFor reports whether includes is exact for any message of q. Neither an imported message
// nor a cursor that holds a time can be compared with a position.
func (u *unsentMessages) hasOffsetsFor(q store.Queue) bool {
	p := u.behind.Find(q)
	return u.importedErr == nil && (p == nil || p.Since == 0)
}

// searchUnsent reports whether the backlog of a topic has a message that matches. If not, failure
// is the first error. The search continues after an error, because a match in any queue is an
// answer.
func (c *Consumer) searchUnsent(name string, unsent *unsentMessages, matches func(*store.Record) bool) (found bool, failure error) {
	query := &store.Query{Filters: []string{name}, Match: func(other string) bool { return other == name }}
	for _, q := range c.m.opts.Store.Queues(name) {
		first, hasBacklog, err := c.findFirstUnsent(q, unsent.behind, unsent.resends)
		failure = cmp.Or(failure, err)
		if !hasBacklog {
			continue
		}

		scan := store.Scan{Log: c.m.opts.Store, Query: query, From: first, To: store.ReadableEnd}
		for rec, err := range scan.Records(context.Background()) {
			if err != nil {
				failure = cmp.Or(failure, err)
			} else if matches(rec) {
				return true, nil
			}
		}
	}
	return false, failure
}

// findFirstUnsent returns where the unsent messages of q begin. The messages in waiting are below
// the cursors, so the first of them is returned even if the cursor cannot be located.
func (c *Consumer) findFirstUnsent(q store.Queue, behind cursor.List, waiting []store.Position) (at store.Position, found bool, err error) {
	if p := behind.Find(q); p != nil {
		at, err = cursor.Locate(c.m.opts.Store, *p)
		found = err == nil
	}
	for _, p := range waiting {
		if p.Queue == q && (!found || p.Offset < at.Offset) {
			at, found = p, true
		}
	}
	return at, found, err
}
