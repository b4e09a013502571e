package renewal

import (
	"cmp"
	"context"
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

var (
	errCarriersLost = errors.New("RocketMQ has not kept the copies in one queue")
	errInterleaved  = errors.New("a new message has arrived between the copies")
)

// commit makes a session refer to its carriers. Until its record is accepted, the session is as it
// was, so neither a crash nor the client's return needs any cleanup.
func (ro *round) commit(ctx context.Context, c *backlogCopy) (err error) {
	defer func() {
		if err != nil {
			ro.volume.undo(c.growth)
		}
	}()

	s, err := ro.load(c.client)
	if err != nil || s == nil {
		return cmp.Or(err, store.ErrTakenOver)
	}
	var moved []store.Position
	if c.count > 0 {
		moved, err = ro.readBack(ctx, s, c)
		if err != nil {
			return err
		}
	}
	if err := ro.opts.SessionLog.ChangeOffline(ctx, c.client, c.revision, c.changes(s, moved)); err != nil {
		return err
	}

	ro.sessions.Add(1)
	ro.messages.Add(int64(c.count))
	ro.bytes.Add(int64(c.Size))
	dropped, nowhere := &ro.opts.Sessions.Stats().Dropped, store.Position{Offset: -1}
	if c.expired > 0 {
		dropped.DropUnread(c.client, nowhere, c.expired, drop.Expired)
	}
	if c.missed > 0 {
		dropped.DropUnread(c.client, nowhere, c.missed, drop.Deleted)
		ro.log.Warn("messages expired from the log before the session read them",
			"client", c.client, "offsets", c.missed, "hint", cursor.MissedHint)
	}
	return nil
}

// readBack checks that a returning client would get exactly the carriers that were appended. It
// sets c.From to the first one, and returns their positions. The results of the appends would not
// do, because readers use the first copy of a message that was stored twice.
func (ro *round) readBack(ctx context.Context, s *store.Session, c *backlogCopy) (moved []store.Position, err error) {
	log := ro.opts.Store
	if _, err := log.Watch(c.Topic); err != nil {
		return nil, err
	}
	defer log.Unwatch(c.Topic)

	// The session's cursor moves along with the carriers, and would skip a message between them.
	missed, err := ro.open(s)
	if err != nil {
		return nil, err
	}
	defer missed.Close()
	own := store.Scan{
		Log: log, Query: missed.ReadableQuery(), From: store.Position{Queue: c.Queue, Offset: c.From}, To: c.To,
		StallTimeout: store.LongStallTimeout,
	}
	for rec, err := range own.Records(ctx) {
		if err != nil {
			return nil, err
		}
		if _, _, isPending := missed.Unsent(rec); isPending {
			return nil, errInterleaved
		}
	}

	for wrapped, err := range c.Scan(log).Records(ctx) {
		if err == nil {
			err = cmp.Or(c.batch.checkStored(wrapped.Position), c.batch.checkBody(wrapped))
		}
		if err != nil {
			return nil, err
		}
		moved = append(moved, wrapped.Position)
	}
	if len(moved) != c.count {
		return nil, errCarriersLost
	}
	c.From = moved[0].Offset
	return moved, nil
}

// checkStored checks that a broker has a record that this node may have read from its cache. It
// asks once per batch and queue whether the broker is up. A restart reveals what it has lost.
func (b *batch) checkStored(at store.Position) error {
	err := b.checkOnce(store.Position{Queue: at.Queue, Offset: -1}, func() error {
		_, err := b.opts.Store.At(at.Queue, b.now.UnixMilli())
		return err
	})
	if err != nil {
		return err
	}
	return b.opts.Store.CheckIntact(at)
}

// checkBody checks that the body to which a carrier refers, if any, is still there.
func (b *batch) checkBody(wrapped *store.Record) error {
	at := carrier.ContentAt(wrapped)
	if at == wrapped.Position {
		return nil
	}
	return b.checkOnce(at, func() error {
		_, err := carrier.Unwrap(b.opts.Store, wrapped)
		return cmp.Or(err, b.checkStored(at))
	})
}

// changes returns what turns s into the renewed session. moved is the result of readBack. All of
// them are changes that an import writes too, so nodes of earlier versions can resume the session.
func (c *backlogCopy) changes(s *store.Session, moved []store.Position) (changes []store.Change) {
	progress := store.Change{Kind: store.Progress, Cursor: cursor.Replace(s.Cursor, c.next...)}
	subscribe := func(sub store.Subscription) {
		changes = append(changes, store.Change{Kind: store.Subscribe, Subscription: sub})
	}

	switch earlier, ok := s.Imported(); {
	case ok && c.count > 0:
		changes = append(changes, store.Change{Kind: store.Unsubscribe, Subscription: earlier.Subscription()})
	case ok: // even an empty range shows that the session was imported, which matters to its heirs
		earlier.From, earlier.Size = earlier.To, 0
		subscribe(earlier.Subscription())
	}

	// In the queue of the carriers, the cursor goes back to the first of them, and the
	// subscriptions begin after the last.
	if c.count > 0 {
		subscribe(c.Subscription())
		progress.Cursor = cursor.Replace(progress.Cursor, store.Position{Queue: c.Queue, Offset: c.From})
		for sub := range s.Filters() {
			if _, _, isShared, _ := topic.ParseShare(sub.Filter); !isShared {
				sub.Start = cursor.Replace(sub.Start, store.Position{Queue: c.Queue, Offset: c.To})
				subscribe(*sub)
			}
		}
	}

	for _, in := range s.Inflight {
		i, isWrapped := c.inflight[in.At]
		hasMoved := isWrapped && isOwnMessage(in)
		if hasMoved {
			in.At = moved[i]
		}
		if in.QoS == 1 {
			progress.Inflight = append(progress.Inflight, in)
		} else if hasMoved {
			changes = append(changes, store.Change{Kind: store.Send2, Inflight: []store.Inflight{in}})
		}
	}

	// Only a Detach says which messages need the DUP flag. It would disturb a pending will, and
	// after a crash the next connection sets the flag on all of them anyway.
	if c.mayHaveSent && !s.Connected && s.Will == nil {
		progress.Kind, progress.Expiry, progress.ExpiresAt, progress.Stops = store.Detach, s.Expiry, s.ExpiresAt, s.Stopped
		progress.SentUpTo = []store.Position{{Queue: c.Queue, Offset: c.To}}
	}
	return append(changes, progress)
}
