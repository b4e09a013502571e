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
	var begun []*subscription
	outdated := rd.lastReplay // the last replay that may have an older message for this topic
	for _, is := range rd.out.subs.indexLocked(rd.id).match(nil, rec.Topic) {
		s := rd.out.subs.find(is.Filter)
		if s == nil || &s.Subscription != is || !s.missesRetainedLocked(rec.Position) {
			continue
		}
		if r := rd.coverLateLocked(s, rec.Topic); r != nil {
			outdated = min(outdated, r.number-1)
		} else {
			begun = append(begun, s)
		}
	}
	if len(begun) == 0 {
		return
	}
	rd.removeReplaysLocked(func(r *replay) bool {
		return r.late && len(r.recs) > 0 && r.lateTopic == rec.Topic && slices.Contains(begun, r.sub)
	})
	if len(rd.replays) >= maxLateRetained {
		rd.drop(rec, drop.Full)
		return
	}
	if rd.overtaken == nil {
		rd.overtaken = map[string]uint64{}
	}
	if len(rd.replays) > 0 {
		rd.overtaken[rec.Topic] = max(rd.overtaken[rec.Topic], outdated)
	}
	_, lags := rd.env.opts.Store.(store.RetainedView)
	for _, s := range begun {
		before := slices.ContainsFunc(rd.replays, func(r *replay) bool {
			return r.sub == s && !r.late && (r.lateTopic == "" || r.lateTopic == rec.Topic)
		})
		// rec deletes a retained message, which rd.overtaken already keeps from being sent
		if before && len(rec.Payload) == 0 {
			continue
		}
		rd.lastReplay++
		rd.replays = append(rd.replays, &replay{
			sub: s, number: rd.lastReplay, routed: true, begun: true, read: true, late: !before, recs: []store.Record{*rec},
			lateTopic: rec.Topic, unverified: lags,
		})
	}
	rd.schedule()
}
