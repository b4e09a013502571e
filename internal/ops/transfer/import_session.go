package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const reasonInUse = "the client ID is already in use on this broker"

// beginSession decides whether to import a session, and if so makes it the current backlog.
func (im *importer) beginSession(s *exportfile.Session) error {
	if im.isRepeated(aSession, s.Client) {
		return nil
	}
	old, err := im.Store.Load(s.Client)
	switch {
	case err != nil:
		return err
	case im.clock.hasPassed(s.Expires):
		im.leaveOut(aSession, s.Client, reasonExpired)
	case im.isInUse(old) && !old.Kind().IsConsumer():
		im.leaveOut(aSession, s.Client, reasonInUse)
	case isBridge(s) && s.User != store.ConsumerPrincipal:
		im.leaveOut(aSession, s.Client, "its client ID is reserved for outgoing bridges")
	default:
		im.current = im.newBacklog(s.Client)
		im.current.session, im.current.extends = s, im.isInUse(old)
	}
	return nil
}

// isBridge reports whether s is the session of an outgoing bridge, whose owner and expiry are
// fixed.
func isBridge(s *exportfile.Session) bool { return store.KindOf(s.Client).IsConsumer() }

// isInUse reports whether a stored session, which may be nil, must not be replaced.
func (im *importer) isInUse(s *store.Session) bool {
	return s != nil && s.Principal != store.Importing && (s.ExpiresAt == 0 || s.ExpiresAt > im.clock.Now().UnixMilli() || s.Will != nil)
}

// importSession writes a session once its carriers are durable.
func (im *importer) importSession(b *backlog) error {
	if err := b.wait(); err != nil {
		return err
	}
	if b.extends {
		return im.extendConsumer(b)
	}
	if slices.ContainsFunc(b.session.Subscriptions,
		func(s exportfile.Subscription) bool { return strings.HasPrefix(s.Filter, "$share/") }) {
		im.groupsMu.Lock()
		defer im.groupsMu.Unlock()
	}
	release := im.Reserve(b.owner)
	if release == nil {
		im.leaveOut(aSession, b.owner, reasonInUse)
		return nil
	}
	defer release()
	if !im.admit() {
		im.leaveOut(aSession, b.owner, "there are too many persistent sessions (maxSessions)")
		return nil
	}
	w := &sessionWriter{importer: im, backlog: b, expiry: b.session.Expiry}
	if limit := im.MaxSessionExpiry; limit >= 0 && !isBridge(b.session) {
		w.expiry = uint32(min(int64(w.expiry), int64(limit/time.Second)))
	}
	err := w.create()
	im.count(func(*Report) { im.admitted-- })
	im.created.Broadcast()
	if err == nil {
		err = w.fill()
	}
	// A client has connected in the meantime, to this node or to another one.
	if errors.Is(err, store.ErrPrincipal) || errors.Is(err, store.ErrTakenOver) {
		im.leaveOut(aSession, b.owner, reasonInUse)
		return nil
	}
	if err != nil {
		return fmt.Errorf("session %.200q: %w", b.owner, err)
	}
	return w.finish()
}

func awaitsRetained(s *exportfile.Session) bool {
	return slices.ContainsFunc(s.Subscriptions, func(sub exportfile.Subscription) bool { return sub.RetainedPending })
}

// importPostponed writes the sessions that have yet to receive retained messages. They must begin
// after those messages, or they would expect them from the log, which does not deliver them.
func (im *importer) importPostponed(parent context.Context) error {
	workers, ctx := errgroup.WithContext(parent)
	workers.SetLimit(importWorkers)
	for _, b := range im.postponed {
		workers.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return im.importSession(b)
		})
	}
	return workers.Wait()
}

// admit reports whether there is room for another session, and counts it if so.
func (im *importer) admit() bool {
	im.mu.Lock()
	defer im.mu.Unlock()
	for im.Store.CountSessions()+im.admitted >= im.MaxSessions {
		if im.admitted == 0 {
			return false
		}
		im.created.Wait() // the store may count some of the admitted sessions already
	}
	im.admitted++
	return true
}

// sessionWriter writes one session with the same changes that a connected client would cause.
//
// The session belongs to the principal store.Importing until the last change. A client that
// connects after an interruption therefore never resumes half a session, and a repeated import
// knows that it may replace the session. The store's check of the principal also keeps an import
// from taking over a client that has just connected to another node.
type sessionWriter struct {
	*importer
	backlog *backlog
	expiry  uint32

	subscriptions int64
	joined        []joinedGroup

	writes store.WriteGroup
}

// create replaces any remains of an earlier import with an empty session that this node owns.
func (w *sessionWriter) create() error {
	old, err := w.Store.Load(w.backlog.owner)
	if err != nil {
		return err
	}
	if w.isInUse(old) {
		return store.ErrPrincipal
	}
	_, err = w.Store.Connect(&store.Change{
		Kind: store.Connect, Client: w.backlog.owner, Principal: store.Importing, Expiry: w.expiry, Clean: true,
	})
	if err == nil && old != nil {
		w.Groups.Forget(old)
	}
	return err
}

// fill writes the contents of the session and releases it. After an error, it removes the session.
func (w *sessionWriter) fill() error {
	b := w.backlog
	progress := store.Change{Kind: store.Progress}
	if b.stored > 0 {
		progress.Cursor = []store.Position{{Queue: b.Queue, Offset: b.From}}
	}
	progress.Inflight = w.writeQoS2State()
	w.change(progress)
	w.change(store.Change{Kind: store.Subscribe, Subscription: b.Subscription()})
	if id := offeredBridgeID(b.session); id != nil {
		w.change(store.Change{Kind: store.Subscribe, Subscription: store.Fact(id.ImportedFact())})
	}
	err := w.writeSubscriptions()
	err = cmp.Or(err, w.writes.Wait())
	if err != nil {
		// If this fails too, the session is still marked as incomplete.
		_, _ = store.Await(func(done store.Completion) {
			w.Store.Change(&store.Change{Kind: store.Remove, Client: b.owner}, done, 0)
		})
		return err
	}
	owner := b.session.User
	if (b.session.AnyUser || w.AnyUser) && !isBridge(b.session) {
		owner = store.AnyUser
	}
	w.change(store.Change{Kind: store.Connect, Principal: owner, Expiry: w.expiry})
	w.change(store.Change{
		Kind: store.Detach, Expiry: w.expiry, ExpiresAt: w.expiresAt(), Cursor: progress.Cursor, Inflight: progress.Inflight,
	})
	return w.writes.Wait()
}

// expiresAt returns when the session expires, by the store's clock, or 0 if it never does.
func (w *sessionWriter) expiresAt() int64 {
	at := w.clock.toStore(w.backlog.session.Expires)
	if w.expiry == exportfile.NeverExpires {
		return at
	}
	latest := w.clock.Now().UnixMilli() + int64(w.expiry)*1000
	return min(cmp.Or(at, latest), latest)
}

// writeQoS2State writes the QoS 2 exchanges in both directions, and returns the in-flight QoS 1
// messages, which are part of the session's progress instead.
func (w *sessionWriter) writeQoS2State() (qos1 []store.Inflight) {
	for _, in := range w.backlog.listed {
		switch {
		case in.QoS == 1:
			qos1 = append(qos1, in)
		case in.Released:
			// It has no message. The Retained flag keeps its position out of store.Session.Sent2.
			sent := []store.Inflight{{PacketID: in.PacketID, QoS: 2, Retained: true, At: store.Position{Offset: -1}}}
			w.change(store.Change{Kind: store.Send2, Inflight: sent})
			w.change(store.Change{Kind: store.Pubrec, Inflight: sent})
		case in.QoS == 2:
			w.change(store.Change{Kind: store.Send2, Inflight: []store.Inflight{in}})
		}
	}
	// See store.Session.AfterRollback. An imported bridge has no state, so it sweeps in any case.
	if w.rolledBack {
		return qos1
	}
	for _, id := range w.backlog.session.Received {
		w.change(store.Change{Kind: store.Receive, Intent: store.Intent{PacketID: id}})
		w.change(store.Change{Kind: store.Fulfilled, PacketID: id})
	}
	return qos1
}

func (w *sessionWriter) writeSubscriptions() error {
	client := w.backlog.owner
	for _, s := range w.backlog.session.Subscriptions {
		_, filter, shared, _ := topic.ParseShare(s.Filter) // the reader has validated it
		if !router.MaySubscribe(topic.First(filter)) || filter == store.P2P {
			w.leaveOut(aSubscription, client+": "+s.Filter, reasonReserved)
			continue
		}
		if w.subscriptions >= int64(w.MaxSubscriptions) {
			w.leaveOut(aSubscription, client+": "+s.Filter, "the client has too many subscriptions (maxSubscriptions)")
			continue
		}
		sub := store.Subscription{
			Filter: s.Filter, QoS: s.QoS, NoLocal: s.NoLocal, RetainAsPublished: s.RetainAsPublished,
			RetainHandling: s.RetainHandling, ID: s.ID, Replay: s.RetainedPending && !shared, WithPublisher: s.WithPublisher,
		}
		err := w.startNow(&sub, filter)
		if err == nil && shared {
			err = w.join(&sub, filter)
		} else if err == nil {
			w.change(store.Change{Kind: store.Subscribe, Subscription: sub})
		}
		if err != nil {
			return err
		}
		w.subscriptions++
	}
	if !w.P2P || !topic.Addressable(client) {
		return nil
	}
	const retainNever = 2
	p2p := store.Subscription{Filter: store.P2P, QoS: 2, RetainHandling: retainNever}
	err := w.startNow(&p2p, store.P2P)
	if err == nil && len(p2p.Start) > 0 {
		w.change(store.Change{Kind: store.Subscribe, Subscription: p2p})
	}
	return err
}

// startNow makes a subscription begin at the end of the log, after the session's carriers.
func (w *sessionWriter) startNow(sub *store.Subscription, filter string) (err error) {
	sub.Since = w.clock.Now().UnixMilli()
	sub.Start, err = w.Store.Watch(filter)
	if err == nil {
		w.Store.Unwatch(filter)
	}
	return err
}

// change writes a change of the session without waiting for it.
func (w *sessionWriter) change(c store.Change) {
	if c.Kind != store.GroupProgress {
		c.Client = w.backlog.owner
	}
	w.Store.Change(&c, w.writes.Add(), 0)
}

// finish records a session that has been imported completely.
func (w *sessionWriter) finish() error {
	w.count(func(r *Report) {
		r.Sessions++
		r.Subscriptions += w.subscriptions
		w.backlog.countImported(r)
	})
	return errors.Join(w.finishGroups(), w.journal.add(aSession, w.backlog.owner))
}
