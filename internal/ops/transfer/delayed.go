package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sync/errgroup"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// aDelayed is the LeftOut.What of a delayed message.
const aDelayed = "delayed message"

// writeDelayed writes the pending delayed messages, in the order in which they are due.
func (e *exporter) writeDelayed() error {
	for q := (store.DelayedQuery{}); ; {
		var page []*store.Delayed
		var size int64
		err := e.Store.EachDelayed(q, func(d *store.Delayed) bool {
			const overhead = 256 // bounds the number of small messages in a page
			page, size = append(page, d), size+d.Size()+overhead
			return size < cursor.PageBytes
		})
		err = errors.Join(err, e.ctx.Err())
		if err != nil || len(page) == 0 {
			return err
		}
		for _, d := range page {
			if err := e.writeOneDelayed(d); err != nil {
				return fmt.Errorf("delayed message to %.200q: %w", d.Message.Topic, err)
			}
			q.After = d.Key
		}
	}
}

func (e *exporter) writeOneDelayed(d *store.Delayed) error {
	if d.Spent {
		return nil
	}
	m := &d.Message
	c, err := e.contentOf(&store.Record{Topic: m.Topic, Payload: m.Payload, Forward: m.Forward, Expires: m.Expires})
	if err != nil {
		return err
	}
	c.SetPublisher(d.Publisher, d.User)
	return e.w.Write(exportfile.Record{Delayed: &exportfile.Delayed{
		Content: c, QoS: m.QoS, Retain: m.Retain,
		Received: e.clock.toFile(d.Received), Due: e.clock.toFile(d.Due), Sequence: d.Sequence,
	}})
}

// importDelayed reads the file again for its delayed messages. They come after everything else,
// because one that is overdue is published at once, and the imported sessions must receive it.
func (im *importer) importDelayed(parent context.Context) error {
	if im.delayedRecords == 0 {
		return nil
	}
	r, err := exportfile.NewReader(io.NewSectionReader(im.file, 0, math.MaxInt64))
	if err != nil {
		return err
	}
	workers, ctx := errgroup.WithContext(parent)
	workers.SetLimit(importWorkers)
	im.workers = workers
	im.delayedUsed.Messages, im.delayedUsed.Bytes = im.Store.CountDelayed()
	for left := im.delayedRecords; left > 0 && err == nil && ctx.Err() == nil; {
		if rec, failed := r.Next(); failed != nil {
			err = failed
		} else if rec.Delayed != nil {
			left--
			im.beginDelayed(rec.Delayed, r.Extent())
		}
	}
	return errors.Join(workers.Wait(), err, parent.Err())
}

// beginDelayed starts to store a message. The reading goroutine does that, to keep the order.
func (im *importer) beginDelayed(r *exportfile.Delayed, at exportfile.Extent) {
	name := fmt.Sprint(r.Due.UnixMilli(), " ", r.Sequence)
	if im.isRepeated(aDelayed, name) {
		return
	}
	d := &store.Delayed{
		Message: *r.Stored(), Publisher: r.Client, User: r.User,
		Received: im.clock.toStore(r.Received), Due: im.clock.toStore(r.Due), Sequence: r.Sequence,
	}
	m := &d.Message
	m.QoS, m.Retain, m.Expires = r.QoS, r.Retain, im.clock.toStore(r.Expires)
	if r.Client != "" {
		m.Origin = xxhash.Sum64String(r.Client)
	}
	if reason := im.admitDelayed(r, d.Size()); reason != "" {
		im.leaveOut(aDelayed, r.Topic, reason)
		return
	}
	stored, release := make(chan error, 1), im.reserve(at)
	im.Store.Delay(d, store.ErrorFunc(func(err error) { stored <- err }), 0)
	im.workers.Go(func() error {
		defer release()
		switch err := <-stored; {
		case errors.Is(err, store.ErrTooLarge):
			im.leaveOut(aDelayed, r.Topic, reasonTooLarge)
		case store.IsForeignTopic(err):
			im.leaveOut(aDelayed, r.Topic, reasonForeign)
		case errors.Is(err, store.ErrTopic):
			im.leaveOut(aDelayed, r.Topic, "the store cannot create a queue for its topic")
		case err != nil:
			return fmt.Errorf("delayed message to %.200q: %w", r.Topic, err)
		default:
			im.count(func(r *Report) { r.Delayed++ })
			return im.journal.add(aDelayed, name)
		}
		return nil
	})
}

// admitDelayed counts a message toward the limits, or returns the reason for leaving it out.
func (im *importer) admitDelayed(r *exportfile.Delayed, size int64) (reason string) {
	used := &im.delayedUsed
	switch {
	case im.clock.hasPassed(r.Expires):
		return reasonExpired
	case !session.Publishable(r.Topic, ""):
		return reasonReserved
	case used.Messages >= im.MaxDelayed.Messages || used.Bytes+size > im.MaxDelayed.Bytes:
		return "there are too many delayed messages (maxDelayedMessages, maxDelayedBytes)"
	}
	used.Messages++
	used.Bytes += size
	return ""
}
