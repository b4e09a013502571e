package transfer

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// exporter is one run of Export.
type exporter struct {
	Options
	ctx   context.Context
	w     *exportfile.Writer[messageKey]
	clock clock
}

// Export writes all users, persistent sessions, shared subscriptions and retained messages to w.
// Each session is consistent in itself, but on a running node they are read one after the other.
func (t *Transfer) Export(ctx context.Context, w io.Writer) error {
	source := "rocketmqtt, standalone"
	if c := t.opts.Cluster; c != nil {
		if err := c.CheckComplete(); err != nil {
			return err
		}
		source = "rocketmqtt, on RocketMQ"
	}
	clock := t.clock()
	header := exportfile.Header{ID: rand.Text(), Created: clock.Wall().UTC().Truncate(time.Second), Source: source}
	header.Stopped = t.opts.Stopped
	e := &exporter{Options: t.opts, ctx: ctx, clock: clock}
	if err := e.begin(w, header); err != nil {
		return err
	}
	// Delayed messages and groups come before the sessions. A message that is published in between,
	// or a QoS 2 delivery that starts, is then exported twice instead of not at all.
	for _, step := range []func() error{e.writeDelayed, e.writeGroups, e.writeSessions, e.writeRetained} {
		if err := step(); err != nil {
			return err
		}
	}
	if err := e.w.Finish(); err != nil {
		return err
	}
	t.recordExport(header.ID)
	return nil
}

func (e *exporter) writeSessions() error {
	for q := (store.ClientQuery{Limit: 1000}); ; {
		found, next, err := e.Store.Clients(&q)
		if err != nil {
			return err
		}
		for _, c := range found {
			s, err := e.Store.Load(c.Client)
			if err == nil && s != nil {
				err = errors.Join(e.ctx.Err(), e.writeSession(s))
			}
			if err != nil {
				return fmt.Errorf("session %.200q: %w", c.Client, err)
			}
		}
		q.After = next
		if next == "" {
			return nil
		}
	}
}

func (e *exporter) writeSession(s *store.Session) error {
	if s.Will != nil && s.WillAt != 0 {
		if err := e.w.LeaveOut(aWill, s.Client, "wills are not exported, and a client sets its will again when it connects"); err != nil {
			return err
		}
	}
	out := &exportfile.Session{
		Client: s.Client, User: s.Principal, Expiry: s.Expiry, Expires: e.clock.toFile(s.ExpiresAt), Received: s.Received,
	}
	switch {
	case s.Expiry == 0 || e.clock.hasPassed(out.Expires):
		return nil
	case s.Principal == store.Importing:
		return e.w.LeaveOut(aSession, s.Client, "its import has not finished")
	case e.Users.LastDeletion(s.Principal).Disowns(s.HolderMark(), s.Created):
		// An import would give the session to the new holder of the name.
		return e.w.LeaveOut(aSession, s.Client, "its user was deleted, and the name has been enrolled again")
	case s.Principal == store.AnyUser:
		out.User, out.AnyUser = "", true
	}
	if s.Kind() == store.KindBridge {
		out.Bridge = bridgeIDOf(s)
	}
	for sub := range s.Filters() {
		if sub.Filter != store.P2P {
			out.Subscriptions = append(out.Subscriptions, exportfile.Subscription{
				Filter: sub.Filter, QoS: sub.QoS, NoLocal: sub.NoLocal, RetainAsPublished: sub.RetainAsPublished,
				RetainHandling: sub.RetainHandling, ID: sub.ID, RetainedPending: sub.Replay, WithPublisher: sub.WithPublisher,
			})
		}
	}
	if err := e.w.Write(exportfile.Record{Session: out}); err != nil {
		return err
	}
	return e.writeBacklog(e.Stored(s))
}

// messageKey identifies a message in the file, which has one for each of the store.Addresses of a
// record.
type messageKey struct {
	at        store.Position
	topicHash uint64
}

// writePending writes a delivery of rec, unless the message has expired.
func (e *exporter) writePending(p exportfile.Pending, rec *store.Record) error {
	// A QoS 2 exchange is completed even if the message has expired [MQTT-4.3.3-7].
	if e.clock.hasPassed(e.clock.toFile(rec.Expires)) && (p.QoS != 2 || p.PacketID == 0) {
		return nil
	}
	key := messageKey{rec.Position, xxhash.Sum64String(rec.Topic)}
	return e.w.WritePending(p, key, func() (exportfile.Content, error) { return e.contentOf(rec) })
}

// contentOf omits and reports malformed properties, so that one message cannot fail every export.
// The API of version 0.6 accepted a response topic with a wildcard.
func (e *exporter) contentOf(rec *store.Record) (exportfile.Content, error) {
	c, err := exportfile.NewContent(rec.Topic, rec.Payload, rec.Forward, e.clock.toFile(rec.Expires))
	if err != nil {
		c = exportfile.Content{Topic: rec.Topic, Payload: rec.Payload, Expires: e.clock.toFile(rec.Expires)}
		err = e.w.LeaveOut(aPropertyList, rec.Topic, "it is malformed, so the message has no MQTT 5 properties")
	}
	c.SetPublisher(rec.Publisher.Client, rec.Publisher.User)
	c.ShownAs = rec.ShownAs
	return c, err
}

func (e *exporter) writeRetained() error {
	if !e.Retain {
		return e.w.LeaveOut(aRetained, "#", "retained messages are disabled, so any that are stored were not read (enableMetaModule)")
	}
	// The embedded store makes a QoS 0 message visible only after it has been acknowledged.
	var end []store.Position
	if e.Cluster == nil {
		var err error
		end, err = e.Store.Watch("#")
		if err != nil {
			return err
		}
		e.Store.Unwatch("#")
	}
	for after := ""; ; {
		recs, next, err := store.FindRetainedAfterLag(e.ctx, e.Store, store.AllRetained, after, end, cursor.PageBytes)
		err = errors.Join(err, e.Store.AddPublishers(recs), e.ctx.Err())
		if err != nil {
			return err
		}
		for i := range recs {
			c, err := e.contentOf(&recs[i])
			if err == nil {
				err = e.w.Write(exportfile.Record{Retained: &exportfile.Retained{Content: c, QoS: recs[i].QoS, Origin: recs[i].Origin}})
			}
			if err != nil {
				return fmt.Errorf("retained message %.200q: %w", recs[i].Topic, err)
			}
		}
		after = next
		if next == "" {
			return nil
		}
	}
}
