package session

import (
	"errors"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/trace"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func (c *Client) afterPause() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.pause.End()
	c.m.work.schedule(c)
}

func (c *Client) flag() *taskFlag { return &c.task }

// run implements task. It begins QoS 2 deliveries, sends again what an earlier connection left,
// sends retained messages, and reads what the session missed.
func (c *Client) run(in lane) (next lane) {
	if !c.beginAll() {
		return noLane
	}
	c.mu.Lock()
	c.releasePayloadsLocked()
	own, resends := liveLane, len(c.out.resend) > 0
	if c.out.returning {
		own = backlogLane
	}
	c.mu.Unlock()
	wrongLane := in == liveLane && own == backlogLane
	switch {
	case wrongLane && resends:
		return own
	case !c.resendAll() || !c.replayAll():
		return noLane
	case wrongLane || c.catchUp():
		return own
	}
	return noLane
}

// catchUp reads pages for as long as each brings a queue to its end, so that a device that is owed
// little is done in one turn. It reports whether there is more to do at once.
func (c *Client) catchUp() (again bool) {
	for {
		c.mu.Lock()
		behind := c.out.cursors.CountBehind()
		c.mu.Unlock()
		again = c.readPage()
		c.mu.Lock()
		c.releasePayloadsLocked()
		left := c.out.cursors.CountBehind()
		if left == 0 {
			c.out.returning = false
			c.dropQueryLocked()
		}
		c.mu.Unlock()
		if !again || left >= behind {
			return again
		}
	}
}

func (c *Client) readPage() (again bool) {
	c.mu.Lock()
	if c.hasEndsToFindLocked() {
		c.mu.Unlock()
		c.findUnknownEnds()
		c.mu.Lock()
	}
	c.sendCaughtUpHeldLocked()
	p := c.out.cursors.Behind(c.out.turn)
	if c.ended || p == nil {
		c.mu.Unlock()
		return false
	}
	if !c.hasRoomLocked() || !c.out.pause.Over(c.countFreeLocked(), c.sendWindow, c.afterPause) {
		c.out.waiting = true
		c.mu.Unlock()
		return false
	}
	if p.IsBlocked() {
		c.mu.Unlock()
		return false
	}
	all := c.out.cursors.Together(p, c.m.opts.Store.Spread(p.Queue))
	c.out.cursors.SetPending(all, true)
	c.out.turn = p.Queue
	c.out.waiting = false
	bytes := cursor.PageSize(c.countFreeLocked())
	q, index := c.queryLocked()
	c.mu.Unlock()

	pg, at, err := cursor.ReadPage(c.m.opts.Store, all, q, bytes)
	if errors.Is(err, store.ErrPending) {
		return true
	}
	c.mu.Lock()
	c.out.cursors.SetPending(all, false)
	if err == nil && pg == nil {
		c.out.cursors.FallBack(c.m.opts.Store.Spread(at.Queue), c.m.opts.Router.Done)
	}
	c.mu.Unlock()
	switch {
	case err != nil:
		return c.readFailed(at, err)
	case pg == nil:
		return true
	case pg.Missed > 0:
		c.m.stats.MissedOffsets.Add(pg.Missed)
		c.m.log.Warn("a session was away for longer than messages are kept", "client", c.id, "offsets", pg.Missed, "hint", cursor.MissedHint)
	}
	return c.caughtUp(pg, index)
}

// queryLocked returns the query for the present subscriptions, and the index that it was made of.
func (c *Client) queryLocked() (*store.Query, *subIndex) {
	if index := c.subscriptionIndexLocked(); c.out.queryOf != index {
		c.dropQueryLocked()
		c.out.query = &store.Query{Filters: index.filters(), Match: index.matches, Ready: c.storeIsReady}
		c.out.queryOf = index
	}
	return c.out.query, c.out.queryOf
}

func (c *Client) dropQueryLocked() {
	if c.out.query != nil {
		c.out.query.Cancel()
		c.out.query, c.out.queryOf = nil, nil
	}
}

// storeIsReady is store.Query.Ready.
func (c *Client) storeIsReady() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.cursors.SetPending(c.out.cursors, false)
	c.m.work.schedule(c)
}

// caughtUp delivers what was read, as far as there is room, and rejoins the tail when it is reached. What was read for
// subscriptions that have changed since is read again.
func (c *Client) caughtUp(pg *cursor.Page, index *subIndex) (again bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.out.index != index {
		return true
	}
	for _, from := range pg.From {
		p := c.out.cursors.At(from.Queue)
		p.Next, p.Since = from.Offset, 0
	}
	// No checkpoint tells how far the session has come. Skipping is cheap to repeat, so it is not
	// worth a record that every node has to read.
	c.out.stale = c.out.stale || len(pg.Records) > 0
	var p *cursor.Cursor
	for i := range pg.Records {
		if c.ended {
			return false
		}
		rec := &pg.Records[i]
		if p == nil || p.Queue != rec.Queue {
			p = c.out.cursors.At(rec.Queue)
		}
		read := c.checkFirstReadLocked(pg.Records[i:])
		if !c.sendHeldBeforeLocked(rec.Position) || !c.hasRoomLocked() || read == readPending || !c.holdPayloadLocked(rec, false) {
			p.Next = rec.Offset
			c.out.waiting = true
			return false
		}
		p.Next = rec.Offset + 1
		if read == readAllowed {
			c.deliverMissed(rec)
		}
	}
	for _, at := range pg.Next {
		c.out.cursors.At(at.Queue).Next = at.Offset
	}
	c.out.cursors.Join(pg, c.m.opts.Store.Next, &c.out.tries)
	c.sendCaughtUpHeldLocked()
	return !c.out.cursors.Live()
}

func (c *Client) deliverMissed(rec *store.Record) {
	d, ok := c.mergeMatchingLocked(rec)
	if !ok || d.qos == 0 { // QoS 0 is for those who are there when it happens
		return
	}
	if d.qos == 2 && c.begun2(rec.Position) {
		return
	}
	if limit := c.m.opts.Limits.QueuedMessages; limit > 0 && cursor.Below(rec.Position, c.out.queuedBelow) && !c.isExpired(rec) {
		if c.out.queued++; c.out.queued > limit {
			c.dropQueuedLocked(rec, &d)
			return
		}
	}
	c.send(rec, &d)
}

// dropQueuedLocked drops a message that arrived while the client was offline and exceeds
// Limits.QueuedMessages.
func (c *Client) dropQueuedLocked(rec *store.Record, d *delivery) {
	const reason = "too many messages were queued while the client was offline"
	limit := c.m.opts.Limits.QueuedMessages
	c.m.stats.Dropped[DropQueueLimit].Add(1)
	if c.out.queued == limit+1 {
		c.report(notSent, &mqtt.Error{Reason: reason, Facts: []any{"limit", limit, "key", "maxQueuedMessages"}})
	}
	if c.m.opts.Follow.On() {
		c.noteStationLocked(rec, d.qos, trace.Dropped, reason)
	}
}

// begun2 reports whether the QoS 2 delivery of the record at p began already, see store.Session.Sent2.
func (c *Client) begun2(p store.Position) bool {
	for _, at := range c.out.sent2 {
		if at.Queue == p.Queue {
			return p.Offset <= at.Offset
		}
	}
	return false
}

// subscriptionIndexLocked is the index of the subscriptions.
func (c *Client) subscriptionIndexLocked() *subIndex {
	if c.out.index == nil {
		c.out.index = newSubIndex(c.id, c.subs)
	}
	return c.out.index
}

// readFailed: what is out of reach is tried again later, and holds up nothing else; anything else ends the connection.
// It reports whether there is more to do at once.
func (c *Client) readFailed(from store.Position, err error) (again bool) {
	if errors.Is(err, store.ErrAway) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.out.cursors.At(from.Queue).Away = true
		c.retryLaterLocked()
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endForStoreLocked(err)
	return false
}

// retryLaterLocked has the session read again, later, the queues whose broker did not answer.
func (c *Client) retryLaterLocked() {
	if c.out.retrying || c.ended {
		return
	}
	c.out.retrying = true
	time.AfterFunc(cursor.RetryAfter, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.out.retrying = false
		c.out.cursors.Retry()
		c.out.resend = slices.Insert(c.out.resend, 0, c.out.aside...)
		c.out.aside = nil
		c.m.work.schedule(c)
	})
}

// beginAll records the QoS 2 messages that wait for it; each is sent when its record is durable. It reports whether the session goes on.
func (c *Client) beginAll() bool {
	for {
		more, alive := c.beginNext()
		if !more {
			return alive
		}
	}
}

func (c *Client) beginNext() (more, alive bool) {
	c.order.Lock()
	defer c.order.Unlock()
	c.mu.Lock()
	if c.ended || len(c.out.records) == 0 {
		ended := c.ended
		c.mu.Unlock()
		return false, !ended
	}
	b := c.out.records[0]
	c.out.records[0] = beginning{}
	c.out.records = c.out.records[1:]
	e := c.out.window.Get(b.id)
	if e == nil { // acknowledged before it was sent
		c.noteSent2Locked(b.rec.Topic, &b.delivery)
		c.mu.Unlock()
		return true, true
	}
	e.Recorded = true
	c.out.begins++
	ch := store.Change{Kind: store.Send2, Client: c.id, Inflight: []store.Inflight{e.Inflight}}
	c.mu.Unlock()
	c.m.opts.Store.Change(&ch, &recorded2{c, b}, 0)
	return true, true
}

// recorded2 sends a QoS 2 message whose beginning is durable.
type recorded2 struct {
	c *Client
	b beginning
}

// Appended implements store.Completion.
func (r *recorded2) Appended(_ uint64, _ store.Position, err error) {
	c := r.c
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.noteBeginStoredLocked()
	e := c.out.window.Get(r.b.id)
	if e != nil && err != nil {
		e.Recorded = false // it has not begun: whoever goes on with the session is to read it
	}
	if c.ended {
		return
	}
	if err != nil {
		c.endForStoreLocked(err)
		return
	}
	c.writeBegunLocked(&r.b)
	c.releasePayloadsLocked()
}

// noteBeginStoredLocked notes that the store has answered the beginning of a QoS 2 delivery.
func (o *outgoing) noteBeginStoredLocked() {
	if o.begins--; o.begins == 0 && o.begun != nil {
		close(o.begun)
		o.begun = nil
	}
}

// awaitBegins waits until the store has answered all that was to begin, after which nothing more begins: a store that several processes share may refuse
// it, and then it must not count as begun in what is said of the end of the connection.
func (c *Client) awaitBegins() {
	c.mu.Lock()
	var begun chan struct{}
	if c.out.begins > 0 {
		begun = make(chan struct{})
		c.out.begun = begun
	}
	c.mu.Unlock()
	if begun != nil {
		<-begun
	}
}
