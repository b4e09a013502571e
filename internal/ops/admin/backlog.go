package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// maxBacklogCount is the number of messages at which Backlog stops counting.
const maxBacklogCount = 10_000

// Backlog describes the messages that are pending for an offline client.
type Backlog struct {
	Count          int      `json:"count" doc:"The unexpired QoS 1 and 2 messages that the client will receive when it returns, if its permissions allow."`
	Bytes          int64    `json:"bytes" doc:"The payload size of the counted messages."`
	Unacknowledged int      `json:"unacknowledged" doc:"How many of the counted messages were sent before, but not acknowledged."`
	Exact          bool     `json:"exact" doc:"False if count is only a minimum, because it has reached bound or because the log could not be read in time."`
	Bound          int      `json:"bound" doc:"The number of messages up to which the node counts."`
	Messages       []Seen   `json:"messages" doc:"The first pending messages, oldest first."`
	Notes          []string `json:"notes,omitempty" doc:"Sentences that say what the count omits, or why the client will receive fewer messages."`
}

// Backlog counts the pending messages of an offline client, and returns the first limit of them. It
// reads the log through the topic index, so its cost does not depend on other clients' messages.
func (a *Admin) Backlog(id string, limit int) (*Backlog, error) {
	one, err := a.localClient(id)
	if err != nil {
		return nil, err
	}
	stored, err := a.opts.Store.Load(id)
	switch {
	case err != nil:
		return nil, storeError(err)
	case one.State != Offline:
		return nil, &Error{
			Kind: Conflict, Title: "the client is connected", Detail: fmt.Sprintf("%.100q%s", id, onNode(one.Node())),
			Hint: "GET /client?id= shows its lag and its unacknowledged messages",
		}
	case stored == nil:
		return nil, errClientNotFound(id)
	}
	missed, err := a.opts.Sessions.Missed(stored)
	if err != nil {
		return nil, storeError(err)
	}
	defer missed.Close()
	ctx, cancel := context.WithTimeout(context.Background(), logSearchTime)
	defer cancel()
	c := backlogCount{
		Backlog: Backlog{Exact: true, Bound: maxBacklogCount, Messages: []Seen{}},
		clock:   a.clock(), limit: min(max(limit, 0), MaxPageSize),
	}
	c.note(c.addInflight(ctx, missed))
	c.note(c.addImported(ctx, missed))
	for i := range missed.Queues() {
		c.note(c.addQueue(ctx, missed, i))
	}
	for _, m := range c.first {
		c.Messages = append(c.Messages, m.seen)
	}
	c.Notes = append(c.Notes, a.backlogNotes(stored, c.Count-c.Unacknowledged)...)
	return &c.Backlog, nil
}

func (a *Admin) backlogNotes(s *store.Session, unsent int) (notes []string) {
	if slices.ContainsFunc(subscriptionsOf(s), func(sub store.Subscription) bool { return unshared(sub.Filter) != sub.Filter }) {
		notes = append(notes, "Unsent messages of shared subscriptions are not counted, because any member of the group may get them.")
	}
	if limit, _ := strconv.Atoi(a.setting("maxQueuedMessages")); limit > 0 && unsent > limit {
		notes = append(notes, fmt.Sprintf("Because of maxQueuedMessages, the client will get only the first %d unsent messages.", limit))
	}
	return notes
}

// unshared returns a filter without its $share/name/ prefix.
func unshared(filter string) string {
	if _, inner, shared, err := topic.ParseShare(filter); shared && err == nil {
		return inner
	}
	return filter
}

// backlogCount is the state of one call to Backlog.
type backlogCount struct {
	Backlog
	clock  *store.Clock
	limit  int
	first  []logged // the oldest messages so far, at most limit
	failed bool
}

// note records that part of the log could not be read, unless err is nil.
func (c *backlogCount) note(err error) {
	if err != nil && !c.failed {
		c.Exact, c.failed = false, true
		c.Notes = append(c.Notes, "Part of the log was unavailable or could not be read in time, so more messages may be pending.")
	}
}

func (c *backlogCount) addInflight(ctx context.Context, missed *session.Missed) error {
	for rec, err := range missed.Unacknowledged(ctx, missed.InflightMessages()) {
		switch {
		case err == nil:
			c.add(rec, rec.Order.Time)
			c.Unacknowledged = c.Count
		case !errors.Is(err, store.ErrExpired):
			return err
		}
	}
	return nil
}

// addImported adds the messages of the session's carriers. Those from an import have no time, so
// they sort first, which is also when they are sent.
func (c *backlogCount) addImported(ctx context.Context, missed *session.Missed) error {
	for rec, err := range missed.ImportedBacklog(ctx) {
		if err != nil && !errors.Is(err, store.ErrExpired) {
			return err
		}
		if err == nil && !c.hasExpired(rec) {
			c.add(rec, rec.Order.Time)
		}
		if !c.wantsMore(c.Count) {
			break
		}
	}
	return nil
}

// wantsMore reports whether to continue reading a queue that has contributed the given number of
// messages. Beyond the bound, a queue is read only as far as it may hold one of the oldest
// messages.
func (c *backlogCount) wantsMore(added int) bool {
	return c.Count < c.Bound || c.Exact || added < c.limit
}

func (c *backlogCount) hasExpired(rec *store.Record) bool {
	return rec.Expires != 0 && c.clock.Now().UnixMilli() > rec.Expires
}

// addQueue adds the missed messages of one queue.
func (c *backlogCount) addQueue(ctx context.Context, missed *session.Missed, i int) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	scan, err := missed.Scan(i)
	if err != nil || !c.wantsMore(0) {
		return err
	}

	added, stored := 0, int64(0)
	for rec, err := range scan.Records(ctx) {
		if err != nil {
			return err
		}
		// keeps the order of the queue if its clock was set back
		stored = max(stored, rec.Order.Time)
		if _, _, ok := missed.Unsent(rec); ok && !c.hasExpired(rec) {
			c.add(rec, stored)
			added++
		}
		if !c.wantsMore(added) {
			break
		}
	}
	return nil
}

// add counts a message that was stored at the given time, and keeps it if it is among the oldest.
func (c *backlogCount) add(rec *store.Record, stored int64) {
	if c.Count < c.Bound {
		c.Count++
		c.Bytes += int64(len(rec.Payload))
	} else {
		c.Exact = false
	}
	i, _ := slices.BinarySearchFunc(c.first, stored+1, func(m logged, t int64) int { return cmp.Compare(m.time, t) })
	if i < c.limit {
		m := logged{rec.Position, stored, seenOf(c.clock, rec, logID(rec.Position), maxShownPayload)}
		if rec.Carried {
			m.seen.ID = "" // the position holds only the carrier
		}
		c.first = slices.Insert(c.first[:min(len(c.first), c.limit-1)], i, m)
	}
}
