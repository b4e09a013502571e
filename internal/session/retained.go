package session

import (
	"errors"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// retainedDelivery sends the retained messages that match a new subscription.
type retainedDelivery struct {
	*link
	out *sender

	replays    []*replay // pending replays, in the order of their subscriptions
	lastReplay uint64    // the number of the most recent replay
	// overtaken lists the topics on which a newer message was sent while replays were pending. Each
	// topic maps to the value of lastReplay at that time. The map is nil if there are no replays.
	overtaken map[string]uint64
	sentEarly []earlyRetained // see retained_early.go
}

// maxOvertaken limits the number of topics in retainedDelivery.overtaken. At the limit, live QoS 1
// and 2 messages wait until the replays have finished, and QoS 0 messages that would add a
// topic are dropped.
const maxOvertaken = 1024

// wantsReplay reports whether retained messages are sent for the subscription [MQTT-3.3.1-9]
// [MQTT-3.3.1-10] [MQTT-3.3.1-11].
func (rd *retainedDelivery) wantsReplay(s *subscription) bool {
	switch {
	// shared subscriptions get no retained messages
	case !rd.env.opts.Capabilities.Retain || s.share != "":
		return false
	case s.retainHandling == retainIfNew:
		return !s.replaces
	}
	return s.retainHandling == retainAlways
}

// requestReplayLocked queues a replay if the SUBSCRIBE for s calls for one. effective is the
// subscription that is or will be in the router. That is either s itself, or an existing
// subscription that has taken over the options of s. readyReplay must be called afterwards.
func (rd *retainedDelivery) requestReplayLocked(s, effective *subscription) {
	if !rd.wantsReplay(s) {
		return
	}
	effective.replayOmitted = !rd.env.opts.Store.MayHaveRetained()
	if effective.replayOmitted {
		return
	}
	s.replay, effective.replay = rd.expiry != 0, rd.expiry != 0
	s.pendingReplay = rd.beginReplayLocked(effective)
}

// readyReplay lets the replay for s start, now that the subscription is routed.
func (rd *retainedDelivery) readyReplay(s *subscription) {
	if !rd.env.opts.Capabilities.Retain || s.share != "" || (s.replaces && s.pendingReplay == nil) {
		return
	}
	end, from := rd.findLiveStart(s)
	rd.mu.Lock()
	defer rd.mu.Unlock()
	if !s.replaces {
		s.liveFrom = from
	}
	if s.pendingReplay != nil {
		s.pendingReplay.routed, s.pendingReplay.end, s.pendingReplay.liveFrom = true, end, slices.Clip(from)
	}
}

// findLiveStart is called once s has been added to the router. It returns the end of the log, and
// the positions from which s is certain to receive messages through live delivery. In each queue,
// that position is the later of Store.Next and the subscription's start. The start can be later
// than Store.Next, because it comes after every message that was acknowledged before SUBSCRIBE.
func (rd *retainedDelivery) findLiveStart(s *subscription) (end, from []store.Position) {
	// Watch is called a second time, because a retained message may have been delivered live after
	// the first call but before s was added to the router. That message has to come from
	// FindRetained or store.Events.RetainedLate instead, and both need the current end of the log.
	// FindRetained must wait for that position, which can be beyond Store.Next, because a QoS 0
	// message is delivered before it appears among the retained messages. RetainedLate only reports
	// messages below a position that Watch has returned.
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

// findLiveStartOfNewQueues calls findLiveStart for the queues that were unknown when the
// subscription was routed or the session was resumed. It does nothing unless one of the given
// records is in such a queue.
func (rd *retainedDelivery) findLiveStartOfNewQueues(r *replay, recs []store.Record) []store.Position {
	if !slices.ContainsFunc(recs, func(rec store.Record) bool { return !cursor.Has(r.liveFrom, rec.Queue) }) {
		return nil
	}
	_, from := rd.findLiveStart(r.sub)
	return slices.DeleteFunc(from, func(p store.Position) bool { return cursor.Has(r.liveFrom, p.Queue) })
}

// arrivesViaLogLocked reports whether the subscription receives rec even without the replay. That
// happens through live delivery or, at QoS 1 and 2, through catch-up, which runs after all replays.
func (rd *retainedDelivery) arrivesViaLogLocked(r *replay, rec *store.Record) bool {
	if reaches(rec.Position, r.liveFrom) {
		dropped := len(rd.overtaken) >= maxOvertaken && min(r.sub.QoS, rec.QoS) == 0 && rec.Offset < rd.env.opts.Router.Done(rec.Queue)
		return !dropped
	}
	p := rd.out.cursors.Find(rec.Queue)
	return p != nil && !p.Live && p.Since == 0 && rec.Offset >= p.Next && min(r.sub.QoS, rec.QoS) > 0 && r.sub.Wants(rec.Position)
}

// resolveCursors determines where catch-up starts in queues that were created while the session was
// offline. It considers only the queues of the given records, and may block on the store.
func (rd *retainedDelivery) resolveCursors(s *subscription, recs []store.Record) {
	for i := range recs {
		p, unresolved := rd.unresolvedCursor(s, &recs[i])
		if !unresolved {
			continue
		}
		at, err := cursor.Locate(rd.env.opts.Store, p)
		rd.mu.Lock()
		if err != nil { // the queue's retained messages are sent now, and catch-up may repeat them
			rd.out.cursors.markUnavailable(at.Queue)
			rd.out.resend.retryLaterLocked(err)
		} else {
			rd.out.cursors.resolve(at)
		}
		rd.mu.Unlock()
	}
}

// unresolvedCursor returns the cursor for the queue of rec, and whether its offset still has to be
// looked up.
func (rd *retainedDelivery) unresolvedCursor(s *subscription, rec *store.Record) (p cursor.Cursor, unresolved bool) {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	// a new session has no backlog, and QoS 0 is only delivered live
	if !rd.out.cursors.isResumed() || rec.QoS == 0 {
		return cursor.Cursor{}, false
	}
	at := rd.out.cursors.Find(rec.Queue)
	if at == nil {
		// the queue no longer exists
		if !slices.Contains(rd.env.opts.Store.Queues(s.Filter), rec.Queue) {
			return cursor.Cursor{}, false
		}
		at = rd.out.cursors.add(rec.Queue, rd.out.subs.all)
	}
	return *at, at.Since != 0 && !at.Unavailable
}

// beginReplayLocked queues a replay for s. If s already has a replay that has not started, the new
// one replaces it. If that replay has started, the new one runs after it. The caller must schedule
// the client's task.
func (rd *retainedDelivery) beginReplayLocked(s *subscription) *replay {
	rd.pruneSentEarlyLocked()
	rd.removeReplaysLocked(func(r *replay) bool { return r.sub.Ended || (r.sub == s && !r.begun) })
	rd.lastReplay++
	r := &replay{sub: s, number: rd.lastReplay}
	rd.replays = append(rd.replays, r)
	if rd.overtaken == nil {
		rd.overtaken = map[string]uint64{}
	}
	return r
}

// overtakesLocked reports whether rec replaces a message that a pending replay may send.
func (rd *retainedDelivery) overtakesLocked(rec *store.Record) bool {
	return rec.Retain && slices.ContainsFunc(rd.replays, func(r *replay) bool { return topic.Match(r.sub.Filter, rec.Topic) })
}

// hasRoomToNoteLocked reports whether noteOvertakenLocked would stay within maxOvertaken.
func (rd *retainedDelivery) hasRoomToNoteLocked(rec *store.Record) bool {
	return len(rd.overtaken) < maxOvertaken || rd.overtaken[rec.Topic] > 0 || !rd.overtakesLocked(rec)
}

// noteOvertakenLocked notes that rec is being sent outside of a replay. If rec has RETAIN set, the
// pending replays must skip the older retained message on the same topic.
func (rd *retainedDelivery) noteOvertakenLocked(rec *store.Record) {
	if len(rd.replays) == 0 || !rd.overtakesLocked(rec) {
		return
	}
	rd.overtaken[strings.Clone(rec.Topic)] = rd.lastReplay
	for _, r := range rd.replays {
		if (!r.routed || rec.Below(r.liveFrom)) && len(r.sub.sentLive) < maxOvertaken {
			r.sub.sentLive = append(r.sub.sentLive, rec.Position)
		}
	}
}

// replayAll runs the pending replays, and reports whether all of them have finished.
func (rd *retainedDelivery) replayAll() bool {
	for {
		r, done := rd.replaySome()
		if r == nil {
			return done
		}
		if r.unverified {
			rd.verifyLate(r)
			continue
		}
		if r.read {
			rd.finishReplay(r)
			continue
		}
		bytes := rd.out.retainedPageBytes()
		if bytes == 0 {
			return false
		}
		readAt := rd.env.opts.Store.Next(0)
		recs, next, err := rd.findPage(r, bytes)
		if errors.Is(err, store.ErrPending) {
			rd.mu.Lock()
			r.wait = nil
			rd.mu.Unlock()
			continue
		}
		if err == nil {
			err = rd.addPublishers(r.sub, recs)
		}
		if err != nil {
			rd.mu.Lock()
			defer rd.mu.Unlock()
			rd.endForStoreLocked(err)
			return false
		}
		came := rd.findLiveStartOfNewQueues(r, recs)
		rd.resolveCursors(r.sub, recs)
		rd.mu.Lock()
		r.recs, r.readAt, r.before, r.after, r.read = recs, readAt, r.after, next, next == ""
		r.liveFrom = append(r.liveFrom, came...)
		rd.mu.Unlock()
	}
}

// replaySome sends the retained messages that have been read so far. If a replay has sent its whole
// page, or has a message to verify, that replay is returned. The result is nil if no replay can
// continue. done is true if there are no replays left.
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

		// The replays run in order. None of the waits below applies to a subscription that has
		// ended, because its replay would block the others for nothing.
		r = rd.replays[0]
		if !r.routed && !r.sub.Ended {
			// SUBSCRIBE is still being handled, and its handler schedules the task when it is done
			return nil, false
		}

		// A view that lags would return outdated messages. The store schedules the task when the
		// wait is over.
		rd.extendWaitLocked(r)
		rd.beginWaitsLocked()
		if r.isWaitingLocked() {
			return nil, false
		}
		if r.unverified && !r.sub.Ended {
			return r, false // verifyLate reads the store, so it cannot run under the lock
		}

		if !rd.sendPageLocked(r) {
			rd.out.awaitRoomLocked()
			return nil, false
		}
		if !r.sub.Ended {
			// The caller reads without the lock, so r may pass any topic from now on. A repeated
			// SUBSCRIBE or a late message then needs a replay of its own.
			r.begun = true
			return r, false
		}
		rd.forgetReplayLocked(r)
	}
}

// sendPageLocked sends the messages that r has read. It returns false if some have to wait.
func (rd *retainedDelivery) sendPageLocked(r *replay) bool {
	rd.beginOutputLocked(len(r.recs))
	defer rd.endOutputLocked()
	for len(r.recs) > 0 && !r.sub.Ended {
		read := rd.out.authz.checkFirstReadLocked(r.recs)
		// An ordinary page may exceed the budget, because it is already in memory. A message that
		// exceeds a page has been read alone, and is read again if it has to wait.
		isOversized := len(r.recs) == 1 && r.lateTopic == "" && heldSize(&r.recs[0]) > cursor.PageBytes
		if !rd.out.hasWindowRoomLocked() || read == readPending || !rd.out.holdPayloadLocked(&r.recs[0], !isOversized) {
			if isOversized {
				r.recs, r.after, r.read = nil, r.before, false
			}
			return false
		}
		rd.sendRetainedLocked(r, &r.recs[0], read)
		rd.out.releasePayloadsLocked()
		r.recs = r.recs[1:]
	}
	return true
}

// forgetReplayLocked removes r from the pending replays.
func (rd *retainedDelivery) forgetReplayLocked(r *replay) {
	rd.removeReplaysLocked(func(o *replay) bool { return o == r })
	if len(rd.replays) == 0 {
		rd.replays, rd.overtaken = nil, nil
	}
}

// sendRetainedLocked sends one retained message according to the subscription's options
// [MQTT-3.3.1-8], unless it has to be skipped. read is the authorization server's answer.
func (rd *retainedDelivery) sendRetainedLocked(r *replay, rec *store.Record, read readState) {
	s := r.sub
	overtaken := rd.overtaken[rec.Topic] >= r.number
	if overtaken || rd.arrivesViaLogLocked(r, rec) {
		return
	}
	d, ok := rd.out.selectRetainedLocked(rec, s)
	if !ok {
		return
	}
	if read == readDenied {
		rd.drop(rec, drop.DeniedByServer)
		return
	}
	// the message was retained while control characters were allowed
	if !rd.env.printable(rec.Topic) {
		rd.report(msgNotSent, &mqtt.Error{Reason: unprintable, LogFields: []any{"topic", rec.Topic, "key", "allowControlCharacters"}})
		rd.drop(rec, drop.Unprintable)
		return
	}
	rd.noteSentEarlyLocked(s, rec.Position)
	d.retain = len(rec.Payload) > 0 || s.RetainAsPublished // only a late message can be a deletion
	if d.qos > 0 {
		rd.out.send(rec, &d)
	} else if !rd.out.order.holdReplayedLocked(r, rec, &d) {
		rd.out.writeQoS0Locked(rec, &d)
	}
}

// finishReplay ends a replay. It first records the messages that are in flight, using Send2 changes
// for QoS 2 and a Progress change for QoS 1. It then clears the Replay flag of the stored
// subscription.
func (rd *retainedDelivery) finishReplay(r *replay) {
	rd.out.qos2.recordAll()
	rd.changeMu.Lock()
	defer rd.changeMu.Unlock()
	progress, settled := rd.replayEndChanges(r)
	if progress != nil {
		rd.env.opts.Store.Change(progress, nil, 0)
		rd.env.opts.Store.Change(settled, nil, 0)
	}
}

// replayEndChanges removes r from the pending replays and returns the changes that record this.
// They are nil if there is nothing to store.
func (rd *retainedDelivery) replayEndChanges(r *replay) (progress, settled *store.Change) {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	rd.forgetReplayLocked(r)
	again := slices.ContainsFunc(rd.replays, func(o *replay) bool { return o.sub == r.sub })
	if !r.sub.replay || r.sub.Ended || rd.hasEnded() || again {
		return nil, nil
	}
	r.sub.replay = false
	return rd.out.progress.buildChangeLocked(), &store.Change{Kind: store.Subscribe, Client: rd.id, Subscription: r.sub.stored()}
}

// reaches reports whether p is at or after the position that v has for the same queue. It returns
// false if v has no such position, which means that the queue was unavailable or was created later.
func reaches(p store.Position, v []store.Position) bool {
	for _, at := range v {
		if at.Queue == p.Queue {
			return p.Offset >= at.Offset
		}
	}
	return false
}
