package renewal

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

const (
	// recordCost is roughly what RocketMQ stores for a message apart from its content. The rate
	// limit is charged that much for each record that is read, and sessionCost for each renewal.
	recordCost  = 256
	sessionCost = 4 << 10

	// maxReadFactor is how many times its limit a backlog may have in messages that are not copied,
	// mostly because they have expired.
	maxReadFactor = 100
)

// backlogCopy is a session whose carriers have been appended, but which does not refer to them yet.
type backlogCopy struct {
	batch    *batch
	client   string
	revision uint64
	next     []store.Position // where the session continues after the carriers

	// The range begins no later than the first carrier. Its topic is empty if there are none.
	store.Imported
	count    int
	inflight map[store.Position]int // the index of the carrier of each message in flight
	growth   int64                  // of the volume
	// mayHaveSent is true if an earlier connection may have sent one of the other messages.
	mayHaveSent bool

	expired int64 // messages that were left out
	missed  int64 // offsets that RocketMQ had already deleted
}

// copyIfOld stores the backlog of a recipient again if it has an old position. Otherwise it returns
// nil. An error says why that was not possible.
func (b *batch) copyIfOld(ctx context.Context, name recipient) (*backlogCopy, error) {
	if name.isGroup {
		return nil, errNotASession
	}
	// Reading as much again would take long, and can wait for the next full round.
	if earlier := b.risks[name].cause; errors.Is(earlier, errTooLarge) || errors.Is(earlier, errVolume) {
		return nil, earlier
	}

	// The revision comes first, so that the commit fails if the session changes at any later point.
	revision, err := b.opts.SessionLog.Revision(name.name)
	if err != nil {
		return nil, err
	}
	s, err := b.load(name.name)
	err = cmp.Or(err, ctx.Err())
	if err != nil || s == nil {
		return nil, err
	}
	missed, err := b.open(s)
	if err != nil {
		return nil, err
	}
	defer missed.Close()
	from, ends, err := missed.Extent()
	if err != nil {
		return nil, err
	}

	switch old, err := b.ages.hasOld(s, from); {
	case !old && err == nil && slices.ContainsFunc(s.Inflight, isHeldForGroup):
		return nil, errGroupMessage
	case !old:
		return nil, err
	case s.Kind() != store.KindClient:
		return nil, errNotASession
	case s.ConnectedElsewhere:
		return nil, errConnected
	}

	c := &copier{ctx: ctx, session: missed}
	c.backlogCopy = backlogCopy{batch: b, client: s.Client, revision: revision, inflight: map[store.Position]int{}}
	if err := c.readBacklog(from, ends); err != nil {
		return nil, err
	}
	if err := c.appendCarriers(); err != nil {
		return nil, err
	}
	return new(c.backlogCopy), nil
}

// load returns a stored session, or nil if there is none that its client could resume.
func (ro *round) load(client string) (*store.Session, error) {
	s, err := ro.opts.SessionLog.Load(client)
	if err != nil || s == nil || s.Principal == store.Importing || (s.ExpiresAt != 0 && s.ExpiresAt <= ro.now.UnixMilli()) {
		return nil, err
	}
	return s, nil
}

// copier makes the carriers of one session.
type copier struct {
	backlogCopy
	ctx     context.Context
	session *session.Missed

	carriers       []*store.Message
	large          []bodyKey // the messages that later sessions can share
	read, contents int       // the number of records, and the bytes of the pending ones
}

// readBacklog wraps the pending messages in the order in which the session would send them.
func (c *copier) readBacklog(from cursor.List, ends []store.Position) error {
	if err := c.spend(sessionCost); err != nil {
		return err
	}
	if err := c.readInflight(); err != nil {
		return err
	}

	for rec, err := range c.session.ImportedBacklog(c.ctx) {
		if err == nil {
			err = c.addUnsent(rec, carrier.Delivery{QoS: rec.QoS, Retain: rec.Retain}, true)
		}
		if errors.Is(err, store.ErrExpired) {
			c.missed++
		} else if err != nil {
			return err
		}
	}

	// Whole pages count even beyond the ends. Cutting each queue at its own end could take a
	// message and leave its predecessor in another queue.
	for page, err := range from.Merge(c.ctx, c.batch.opts.Store, c.session.ReadableQuery(), ends) {
		if err != nil {
			return err
		}
		c.missed += page.Missed
		for i := range page.Records {
			rec := c.session.Address(&page.Records[i], "")
			qos, retain, isPending := c.session.Unsent(rec)
			if err := c.addUnsent(rec, carrier.Delivery{QoS: qos, Retain: retain}, isPending); err != nil {
				return err
			}
		}
	}
	for _, at := range from {
		c.next = append(c.next, store.Position{Queue: at.Queue, Offset: at.Next})
	}
	return nil
}

// readInflight keeps even the expired messages, whose exchanges may have to be completed.
func (c *copier) readInflight() error {
	for _, in := range c.session.Resends() {
		// Copies share a message.
		if _, isWrapped := c.inflight[in.At]; isWrapped || !isOwnMessage(in) {
			continue
		}
		for rec, err := range c.session.Unacknowledged(c.ctx, []store.Inflight{in}) {
			if err == nil {
				_, retain, _ := c.session.Unsent(rec)
				c.inflight[in.At] = len(c.carriers)
				err = c.add(rec, carrier.Delivery{QoS: in.QoS, Retain: retain || (rec.Carried && rec.Retain), Sent: true})
			}
			if err != nil && !errors.Is(err, store.ErrExpired) { // the resend reports that
				return err
			}
		}
	}
	return nil
}

func (c *copier) addUnsent(rec *store.Record, d carrier.Delivery, isPending bool) error {
	c.read++
	hasExpired := rec.Expires != 0 && rec.Expires < c.batch.now.UnixMilli()
	switch {
	case c.read > maxReadFactor*c.batch.limits.Messages:
		return errTooLarge
	case isPending && !hasExpired:
		c.mayHaveSent = c.mayHaveSent || rec.Below(c.session.SentUpTo)
		return c.add(rec, d)
	case isPending:
		c.expired++
	}
	return c.spend(recordCost + len(rec.Payload))
}

func (c *copier) add(rec *store.Record, d carrier.Delivery) error {
	c.contents += max(len(rec.Payload)+len(rec.Forward), recordCost)
	if len(c.carriers) == c.batch.limits.Messages || c.contents > c.batch.limits.Bytes {
		return errTooLarge
	}

	if c.Topic == "" {
		c.Topic = c.batch.newTopic()
	}
	d.Queued = rec.Queued
	wrapped := carrier.WrapRecord(c.Topic, d, rec)
	if len(wrapped.Payload) > maxCopiedBytes {
		body := carrier.WrapRecord(carrier.BodiesOf(c.Topic), carrier.Delivery{}, rec)
		key := bodyKey{sha256.Sum256(slices.Concat(body.Forward, body.Payload)), body.Expires, body.Publisher}
		at, isShared, err := c.batch.share(key, body)
		if err != nil {
			return err
		}
		if isShared {
			wrapped = carrier.Refer(c.Topic, d, at)
		} else {
			c.large = append(c.large, key)
		}
	}

	c.carriers = append(c.carriers, wrapped)
	c.Size += recordCost + len(wrapped.Payload) + wrapped.Publisher.Size()
	return c.spend(recordCost + len(rec.Payload))
}

// spend waits for the rate limit.
func (c *copier) spend(bytes int) error {
	limiter := c.batch.limiter
	return limiter.WaitN(c.ctx, min(bytes, limiter.Burst()))
}

// appendCarriers takes room for the carriers from the volume, and stores them.
func (c *copier) appendCarriers() (err error) {
	c.count, c.growth = len(c.carriers), int64(c.Size)-volumeOf(c.session.Session)
	if !c.batch.volume.add(c.growth, c.batch.limits.Volume) {
		return errVolume
	}
	defer func() {
		if err != nil {
			c.batch.volume.undo(c.growth)
		}
	}()
	if c.count == 0 {
		return nil
	}

	log := c.batch.opts.Store
	ends, err := log.Watch(c.Topic)
	if err != nil {
		return err
	}
	defer log.Unwatch(c.Topic)

	var writes store.WriteGroup
	for _, wrapped := range c.carriers[:c.count-1] {
		log.Append(wrapped, writes.Add(), 0)
	}
	last, err := store.Await(func(done store.Completion) { log.Append(c.carriers[c.count-1], done, 0) })
	err = cmp.Or(writes.Wait(), err)
	if err != nil {
		return err
	}

	// The session's own messages in this queue have been read up to c.next.
	c.Queue, c.To = last.Queue, last.Offset+1
	c.From = cursor.OffsetIn(slices.Concat(c.next, ends), c.Queue, 0)
	c.batch.offer(c.large)
	return nil
}
