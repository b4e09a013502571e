package session

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// retainedDelivery sends the retained messages that new subscriptions begin with.
type retainedDelivery struct {
	*link
	out *sender

	replays    []*replay         // retained messages that are owed, in the order of the subscriptions
	lastReplay uint64            // number of the last one that began
	overtaken  map[string]uint64 // topic of which something newer was sent -> lastReplay then; nil without replays
	ahead      []ahead           // retained messages that may still come from the tail
}

// maxOvertaken bounds the topics that are remembered while a session is sent retained messages. Beyond it live
// messages wait until that is done.
const maxOvertaken = 1024

// wantsReplay reports whether a SUBSCRIBE is answered with retained messages [MQTT-3.3.1-9] [MQTT-3.3.1-10] [MQTT-3.3.1-11].
func (rd *retainedDelivery) wantsReplay(s *subscription) bool {
	switch {
	case !rd.env.opts.Capabilities.Retain || s.share != "" || !rd.env.opts.Store.MayRetain(): // a shared one gets none
		return false
	case s.retainHandling == retainIfNew:
		return !s.replaces
	}
	return s.retainHandling == retainAlways
}

// oweRetainedLocked begins the replay that SUBSCRIBE with s asks for, if it does; effective is the subscription that is, or will be, routed: s itself or the one
// that has become it. readyReplay follows.
func (rd *retainedDelivery) oweRetainedLocked(s, effective *subscription) {
	if !rd.wantsReplay(s) {
		return
	}
	s.replay, effective.replay = rd.expiry != 0, rd.expiry != 0
	s.owed = rd.beginReplayLocked(effective)
}

// readyReplay says that the subscription is routed.
func (rd *retainedDelivery) readyReplay(s *subscription) {
	if !rd.env.opts.Capabilities.Retain || s.share != "" || s.replaces && s.owed == nil {
		return
	}
	end, from := rd.routedFrom(s)
	rd.mu.Lock()
	defer rd.mu.Unlock()
	if !s.replaces {
		s.routed = from
	}
	if s.owed != nil {
		s.owed.routed, s.owed.end, s.owed.below = true, end, slices.Clip(from)
	}
}

// routedFrom is the end of the log, and from where on messages come from the tail for certain, to a subscription that is routed: not what was handed out by now, nor
// what is below its start. The start may be above what was handed out: what was acknowledged by then was before SUBSCRIBE.
func (rd *retainedDelivery) routedFrom(s *subscription) (end, from []store.Position) {
	// Once more: what was handed over since the first Watch, before this was routed, is to be found retained, or told of by store.Events.RetainedLate. So FindRetained has to wait for the end
	// as of now, which is above what Next says (a QoS 0 message is handed over before it is in the view), and RetainedLate tells only of what lies below a place that Watch returned.
	end, err := rd.env.opts.Store.Watch(s.Filter)
	if err != nil {
		return nil, nil
	}
	rd.env.opts.Store.Unwatch(s.Filter)
	starts := make(map[store.Queue]int64, len(s.Start))
	for _, p := range s.Start {
		starts[p.Queue] = p.Offset
	}
	from = slices.Clone(end)
	for i := range from {
		p := &from[i]
		p.Offset = max(rd.env.opts.Store.Next(p.Queue), starts[p.Queue])
	}
	return end, from
}

// cameMeanwhile is routedFrom for queues of recs that were not known when the subscription was routed, or when the session came back.
func (rd *retainedDelivery) cameMeanwhile(r *replay, recs []store.Record) []store.Position {
	if !slices.ContainsFunc(recs, func(rec store.Record) bool { return !cursor.Has(r.below, rec.Queue) }) {
		return nil
	}
	_, from := rd.routedFrom(r.sub)
	return slices.DeleteFunc(from, func(p store.Position) bool { return cursor.Has(r.below, p.Queue) })
}

// comesAnywayLocked reports whether rec comes to the subscription without the replay: from the tail, or, at QoS 1 and 2, as something that the session has still to read,
// which it does when all replays are over.
func (rd *retainedDelivery) comesAnywayLocked(r *replay, rec *store.Record) bool {
	if reaches(rec.Position, r.below) {
		return true
	}
	p := rd.out.cursors.Find(rec.Queue)
	return p != nil && !p.Live && p.Since == 0 && rec.Offset >= p.Next && min(r.sub.QoS, rec.QoS) > 0 && r.sub.Wants(rec.Position)
}

// settleCursors finds out from where on the session, which was away, has still to read the queues of recs that came to be after it left. It may wait for the store.
func (rd *retainedDelivery) settleCursors(s *subscription, recs []store.Record) {
	for i := range recs {
		p, unsettled := rd.unsettledCursor(s, &recs[i])
		if !unsettled {
			continue
		}
		at, err := cursor.Locate(rd.env.opts.Store, p)
		rd.mu.Lock()
		switch p := rd.out.cursors.At(at.Queue); {
		case err != nil: // what is retained there is sent now, and may come once more when the queue is read
			p.Away = true
			rd.out.retryLaterLocked()
		case p.Since != 0:
			p.Next, p.Since = at.Offset, 0
		}
		rd.mu.Unlock()
	}
}

// unsettledCursor returns the cursor in the queue of rec, if it is not known yet from where on that is to be read.
func (rd *retainedDelivery) unsettledCursor(s *subscription, rec *store.Record) (p cursor.Cursor, unsettled bool) {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	if rd.out.offlineSince == 0 || rec.QoS == 0 { // it was not away; or only who is there gets it
		return cursor.Cursor{}, false
	}
	at := rd.out.cursors.Find(rec.Queue)
	if at == nil {
		if !slices.Contains(rd.env.opts.Store.Queues(s.Filter), rec.Queue) { // it has gone: nothing is read there
			return cursor.Cursor{}, false
		}
		at = rd.out.addCursor(rec.Queue)
	}
	return *at, at.Since != 0 && !at.Away
}

// beginReplayLocked owes s its retained messages, once more when that has begun already. The caller schedules the task.
func (rd *retainedDelivery) beginReplayLocked(s *subscription) *replay {
	rd.forgetAheadLocked()
	rd.replays = slices.DeleteFunc(rd.replays, func(r *replay) bool { return r.sub.Ended || r.sub == s && !r.begun })
	rd.lastReplay++
	r := &replay{sub: s, number: rd.lastReplay}
	rd.replays = append(rd.replays, r)
	if rd.overtaken == nil {
		rd.overtaken = map[string]uint64{}
	}
	return r
}

// noteOvertakenLocked notes that rec is being sent: to the replays that there are, a retained message of its topic that was published before is no news.
func (rd *retainedDelivery) noteOvertakenLocked(rec *store.Record) {
	if !rec.Retain {
		return
	}
	for _, r := range rd.replays {
		rd.overtaken[rec.Topic] = rd.lastReplay
		if (!r.routed || cursor.Below(rec.Position, r.below)) && len(r.sub.between) < maxOvertaken {
			r.sub.between = append(r.sub.between, rec.Position)
		}
	}
}

// replayAll sends the retained messages that are owed; it reports whether all of them were sent.
func (rd *retainedDelivery) replayAll() bool {
	for {
		r, done := rd.replaySome()
		if r == nil {
			return done
		}
		if r.read {
			rd.replayed(r)
			continue
		}
		readAt := rd.env.opts.Store.Next(0)
		recs, next, err := rd.env.opts.Store.FindRetained(r.sub.Filter, r.after, r.end, cursor.PageBytes)
		if err != nil {
			rd.mu.Lock()
			defer rd.mu.Unlock()
			rd.endForStoreLocked(err)
			return false
		}
		came := rd.cameMeanwhile(r, recs)
		rd.settleCursors(r.sub, recs)
		rd.mu.Lock()
		r.recs, r.readAt, r.after, r.read = recs, readAt, next, next == ""
		r.below = append(r.below, came...)
		rd.mu.Unlock()
	}
}

// replaySome sends what was read. r is the replay that needs more; nil: there is none (done), or no room.
func (rd *retainedDelivery) replaySome() (r *replay, done bool) {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	for {
		if rd.hasEnded() {
			return nil, false
		}
		if len(rd.replays) == 0 {
			return nil, true
		}
		r = rd.replays[0]
		if !r.routed && !r.sub.Ended {
			return nil, false // SUBSCRIBE is being handled; it schedules the task
		}
		for len(r.recs) > 0 && !r.sub.Ended {
			read := rd.out.authz.checkFirstReadLocked(r.recs)
			if !rd.out.hasWindowRoomLocked() || read == readPending {
				rd.out.waiting = true
				return nil, false
			}
			if read == readAllowed {
				rd.out.holdPayloadLocked(&r.recs[0], true) // waiting would not free the page that was read
				rd.sendRetainedLocked(r, &r.recs[0])
				rd.out.releasePayloadsLocked()
			}
			r.recs = r.recs[1:]
		}
		if !r.sub.Ended {
			r.begun = true
			return r, false
		}
		rd.forgetReplayLocked(r)
	}
}

// forgetReplayLocked takes the first replay, r, from the list.
func (rd *retainedDelivery) forgetReplayLocked(r *replay) {
	rd.replays = slices.DeleteFunc(rd.replays, func(o *replay) bool { return o == r })
	if len(rd.replays) == 0 {
		rd.replays, rd.overtaken = nil, nil
	}
}

// sendRetainedLocked sends one retained message as the subscription gets it [MQTT-3.3.1-8].
func (rd *retainedDelivery) sendRetainedLocked(r *replay, rec *store.Record) {
	s := r.sub
	overtaken := rd.overtaken[rec.Topic] >= r.number
	if overtaken || rd.comesAnywayLocked(r, rec) || s.NoLocal && rec.Origin == rd.origin || s.Only != nil && !s.Only(rec.Topic) {
		return
	}
	if !rd.env.printable(rec.Topic) { // from before they were refused
		rd.report(notSent, &mqtt.Error{Reason: unprintable, Facts: []any{"topic", rec.Topic, "key", "allowControlCharacters"}})
		return
	}
	rd.noteAheadLocked(s, rec.Position)
	d := delivery{qos: min(s.QoS, rec.QoS), retain: !r.late || s.RetainAsPublished, retained: true}
	if s.ID != 0 {
		rd.out.ids = append(rd.out.ids[:0], s.ID)
		d.ids = rd.out.ids
	}
	if d.qos > 0 {
		rd.out.send(rec, &d)
	} else if !rd.out.holdReplayedLocked(r, rec, &d) {
		rd.out.writeQoS0Locked(rec, &d)
	}
}

// replayed ends a replay. What of it is under way is written: QoS 2 as it begins, QoS 1 with the session's progress. Then the store need
// not know any more that it was owed.
func (rd *retainedDelivery) replayed(r *replay) {
	rd.out.beginAll()
	rd.order.Lock()
	defer rd.order.Unlock()
	progress, settled := rd.settleReplay(r)
	if progress != nil {
		rd.env.opts.Store.Change(progress, nil, 0)
		rd.env.opts.Store.Change(settled, nil, 0)
	}
}

// settleReplay takes r from the list and returns what the store must know of that; nil: nothing.
func (rd *retainedDelivery) settleReplay(r *replay) (progress, settled *store.Change) {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	rd.forgetReplayLocked(r)
	again := slices.ContainsFunc(rd.replays, func(o *replay) bool { return o.sub == r.sub })
	if !r.sub.replay || r.sub.Ended || rd.hasEnded() || again {
		return nil, nil
	}
	r.sub.replay = false
	return rd.out.progressLocked(), &store.Change{Kind: store.Subscribe, Client: rd.id, Subscription: r.sub.stored()}
}
