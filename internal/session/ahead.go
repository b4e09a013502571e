package session

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A subscription may get a retained message while the tail is still handing over the same one: the store counts a message as handed over before the router
// has reached everybody. Nobody can tell then whether the message comes that way too. So it is noted, and left out if it does.

// ahead is a retained message that was sent for a subscription and may still come from the tail.
type ahead struct {
	sub *router.Subscription
	at  store.Position
}

// noteAheadLocked notes a retained message that is being sent for s, unless the tail is beyond it or s begins above it. At most maxOvertaken are noted: others may come twice.
func (rd *retainedDelivery) noteAheadLocked(s *subscription, at store.Position) {
	if len(rd.ahead) < maxOvertaken && s.Wants(at) && at.Offset >= rd.env.opts.Router.Done(at.Queue) {
		rd.ahead = append(rd.ahead, ahead{&s.Subscription, at})
	}
}

// forgetAheadLocked forgets the messages that the tail is beyond.
func (rd *retainedDelivery) forgetAheadLocked() {
	rd.ahead = slices.DeleteFunc(rd.ahead, func(a ahead) bool { return a.at.Offset < rd.env.opts.Router.Done(a.at.Queue) })
}

// wasAheadLocked reports whether the message at this place was sent for s already.
func (rd *retainedDelivery) wasAheadLocked(s *router.Subscription, at store.Position) bool {
	return slices.Contains(rd.ahead, ahead{s, at})
}
