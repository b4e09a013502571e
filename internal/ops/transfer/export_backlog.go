package transfer

import (
	"errors"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

// writeBacklog writes the pending messages of a session, in the order in which it would send them.
func (e *exporter) writeBacklog(r *session.Stored) error {
	if err := e.writeInflight(r); err != nil {
		return err
	}
	if err := e.writeImported(r); err != nil {
		return err
	}
	s := scan{owner: r.Client, query: r.Query()}
	defer s.unwatch(e.Store)
	ended := r.Ended()
	for sub := range r.Filters() {
		if strings.HasPrefix(sub.Filter, "$share/") || (sub.QoS == 0 && !e.Store.QueuesQoS0()) {
			continue
		}
		if err := s.watch(e.Store, sub.Filter); err != nil {
			return err
		}
		start, since := ended.BacklogStart(sub.Start, sub.Since)
		s.cursors.Resume(start, since, e.Store.Queues(sub.Filter))
	}
	for _, at := range r.Cursor {
		if c := s.cursors.Find(at.Queue); c != nil {
			c.Next, c.Since = at.Offset, 0
		}
	}
	return e.run(&s, func(rec *store.Record) error {
		if qos, retain, ok := r.Unsent(rec); ok {
			return e.writePending(exportfile.Pending{QoS: qos, Retain: retain}, r.Address(rec, ""))
		}
		return nil
	})
}

func (e *exporter) writeInflight(r *session.Stored) error {
	for _, in := range r.Resends() {
		p := exportfile.Pending{QoS: in.QoS, PacketID: in.PacketID}
		written, err := false, error(nil)
		if !in.Released {
			written, err = e.writeResend(r, in, p)
		}
		// Even without its message, a QoS 2 exchange needs a PUBREL to free the client's packet ID.
		if err == nil && !written && in.QoS == 2 {
			p.Released = true
			err = e.w.Write(exportfile.Record{Pending: &p})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// writeResend writes a message that is in flight, unless it is deleted or no longer permitted.
func (e *exporter) writeResend(r *session.Stored, in store.Inflight, p exportfile.Pending) (written bool, err error) {
	rec, err := carrier.Get(e.Store, in.At)
	rec = *r.Address(&rec, in.Group)
	if err == nil && r.MayReceive(rec.Topic, in.Group) {
		_, retain, _ := r.Unsent(&rec)
		// A group's message was imported with the flag that it was published with.
		p.Retain = in.Retained || (rec.Carried && in.Group == "" && rec.Retain) || retain
		p.Copy = exportfile.NewCopy(in.Copy)
		err = e.writePending(p, &rec)
		written = err == nil
	}
	return written, e.leaveOutIfDeleted(r.Client, err)
}

// writeImported writes the messages that an earlier import left for the session.
func (e *exporter) writeImported(r *session.Stored) error {
	b, ok := r.Imported()
	if !ok || b.From >= b.To {
		return nil
	}
	s := scan{owner: r.Client, query: b.Query(), cursors: cursor.List{{Queue: b.Queue, Next: b.From}}}
	defer s.unwatch(e.Store)
	if err := s.watch(e.Store, b.Topic); err != nil {
		return err
	}
	s.ends = []store.Position{{Queue: b.Queue, Offset: b.To}}
	return e.run(&s, func(wrapped *store.Record) error {
		if carrier.WasSent(wrapped) {
			return nil
		}
		rec, err := carrier.Unwrap(e.Store, wrapped)
		if err == nil && r.UnsentImported(&rec) {
			rec.Position = carrier.ContentAt(wrapped) // so that a shared body is written once
			err = e.writePending(exportfile.Pending{QoS: rec.QoS, Retain: rec.Retain}, &rec)
		}
		return e.leaveOutIfDeleted(r.Client, err)
	})
}

const reasonDeleted = "the store had already deleted it, or it is damaged"

// leaveOutIfDeleted turns store.ErrExpired into a LeftOut record, and returns any other error.
func (e *exporter) leaveOutIfDeleted(owner string, err error) error {
	if errors.Is(err, store.ErrExpired) {
		return e.w.LeaveOut(aPending, owner, reasonDeleted)
	}
	return err
}
