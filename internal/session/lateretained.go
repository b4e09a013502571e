package session

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A retained message that another process publishes is in the log a moment before it is among the retained ones. Who subscribes within that moment gets it neither
// way: it lies below where the subscription begins, and was not there when the retained ones were read. The store tells of it later (store.Events.RetainedLate). While the retained ones
// are being sent it is one of them; after that it is sent as what it is for that subscription, a message that was published after SUBSCRIBE. A session that
// is not connected then does not get it.

// maxLateRetained bounds the replays of a connection to which late messages are added, each as one. Beyond it the client takes nothing: they are dropped and counted.
const maxLateRetained = 1000

// missesRetainedLocked says that a retained message, which came to be known now, was not sent for this subscription and should have been.
func (s *subscription) missesRetainedLocked(at store.Position) bool {
	return s.retainHandling <= retainIfNew && (cursor.Below(at, s.Start) || cursor.Below(at, s.routed) && !slices.Contains(s.between, at))
}

// sendLateRetained has rec sent for the subscriptions that begin above it.
func (rd *retainedDelivery) sendLateRetained(rec *store.Record) {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	if rd.hasEnded() {
		return
	}
	var begun []*subscription
	for _, is := range rd.out.subs.indexLocked(rd.id).match(nil, rec.Topic) {
		if s := rd.out.subs.byName[is.Filter]; s != nil && &s.Subscription == is && s.missesRetainedLocked(rec.Position) {
			begun = append(begun, s)
		}
	}
	if len(begun) == 0 {
		return
	}
	if len(rd.replays) >= maxLateRetained {
		rd.env.stats.Dropped[DropFull].Add(1)
		return
	}
	if rd.overtaken == nil {
		rd.overtaken = map[string]uint64{}
	}
	if len(rd.replays) > 0 { // what they have of this topic is older
		rd.overtaken[rec.Topic] = rd.lastReplay
	}
	for _, s := range begun {
		before := slices.ContainsFunc(rd.replays, func(r *replay) bool { return r.sub == s && !r.late })
		if before && len(rec.Payload) == 0 { // what it ends is not sent, see overtaken
			continue
		}
		rd.lastReplay++
		rd.replays = append(rd.replays, &replay{
			sub: s, number: rd.lastReplay, routed: true, begun: true, read: true, late: !before, recs: []store.Record{*rec},
		})
	}
	rd.schedule()
}
