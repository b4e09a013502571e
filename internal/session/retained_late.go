package session

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// When another node publishes a retained message, the message is in the log shortly before it
// appears among the retained messages. A client that subscribes in between would miss it, because
// the message precedes the subscription's start position and FindRetained does not return it yet.
//
// The store reports such a message later, through store.Events.RetainedLate. It is sent as a
// retained message, because newer messages on its topic may have arrived meanwhile, and the client
// must not take it for their successor. A session that is offline at that point does not get it.

// maxLateRetained limits the number of pending replays per connection. Each late retained message
// counts as one replay. A client that reaches the limit is not reading, so further late messages
// are dropped and counted.
const maxLateRetained = 1000

// missesRetainedLocked reports whether s should have received the late retained message at the
// given position, but did not.
func (s *subscription) missesRetainedLocked(at store.Position) bool {
	return s.retainHandling <= retainIfNew &&
		(at.Below(s.Start) || (at.Below(s.liveFrom) && !slices.Contains(s.sentLive, at)))
}

// sendLateRetained queues rec for the subscriptions that missed it.
func (rd *retainedDelivery) sendLateRetained(rec *store.Record) {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	if rd.hasEnded() {
		return
	}
	missed, lastOutdated := rd.coverOrListMissedLocked(rec)
	if len(missed) == 0 {
		return
	}

	// rec replaces the unsent late messages on its topic, which would otherwise use up the limit.
	rd.removeReplaysLocked(func(r *replay) bool {
		return r.late && len(r.recs) > 0 && r.lateTopic == rec.Topic && slices.Contains(missed, r.sub)
	})
	if len(rd.replays) >= maxLateRetained {
		rd.drop(rec, drop.Full)
		return
	}

	// The pending replays may have read the message that rec replaces, and must skip it.
	if rd.overtaken == nil {
		rd.overtaken = map[string]uint64{}
	}
	if len(rd.replays) > 0 {
		rd.overtaken[rec.Topic] = max(rd.overtaken[rec.Topic], lastOutdated)
	}

	for _, s := range missed {
		rd.queueLateLocked(s, rec)
	}
	rd.schedule()
}

// coverOrListMissedLocked handles the subscriptions that missed rec. It leaves rec to their replays
// where possible (see coverLateLocked), and returns the other subscriptions.
//
// lastOutdated is the number of the last replay that has to skip the topic. It precedes the replays
// to which rec was left, or their subscriptions would never get the message.
func (rd *retainedDelivery) coverOrListMissedLocked(rec *store.Record) (missed []*subscription, lastOutdated uint64) {
	lastOutdated = rd.lastReplay
	for _, routed := range rd.out.subs.indexLocked(rd.id).match(nil, rec.Topic) {
		s := rd.out.subs.find(routed.Filter)
		isCurrent := s != nil && &s.Subscription == routed
		if !isCurrent || !s.missesRetainedLocked(rec.Position) {
			continue
		}
		if r := rd.coverLateLocked(s, rec.Topic); r != nil {
			lastOutdated = min(lastOutdated, r.number-1)
		} else {
			missed = append(missed, s)
		}
	}
	return missed, lastOutdated
}

// queueLateLocked adds a replay that consists only of rec.
func (rd *retainedDelivery) queueLateLocked(s *subscription, rec *store.Record) {
	// While the first replay of s is pending, rec counts as a part of it. A deletion is then left
	// out, because rd.overtaken already keeps that replay from sending the deleted message.
	inFirstReplay := slices.ContainsFunc(rd.replays, func(r *replay) bool {
		return r.sub == s && !r.late && (r.lateTopic == "" || r.lateTopic == rec.Topic)
	})
	if inFirstReplay && len(rec.Payload) == 0 {
		return
	}

	// A view that lags may report a message that was replaced long ago; see verifyLate.
	_, mayLag := rd.env.opts.Store.(store.RetainedView)
	rd.lastReplay++
	rd.replays = append(rd.replays, &replay{
		sub: s, number: rd.lastReplay, routed: true, begun: true, read: true, late: !inFirstReplay, recs: []store.Record{*rec},
		lateTopic: rec.Topic, unverified: mayLag,
	})
}
