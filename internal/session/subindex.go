package session

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
)

// subIndex finds the non-shared subscriptions of one session that match a topic. It is replaced
// when the subscriptions change, but see outlives.
type subIndex struct {
	few    []*router.Subscription
	many   *topic.Trie[*router.Subscription] // nil if a linear scan of the few field is cheaper
	p2p    *router.Subscription              // nil if the client has no p2p subscription
	shared []*router.Subscription            // the match method ignores these
	client string                            // the client ID

	removed int64 // the subscriptionSize of its entries that have ended; link.mu guards it
}

func newSubIndex(client string, subs []*subscription) *subIndex {
	const few = 8
	x := &subIndex{client: client}
	for _, s := range subs {
		switch {
		case s.p2p():
			x.p2p = &s.Subscription
		case s.share == "":
			x.few = append(x.few, &s.Subscription)
		default:
			x.shared = append(x.shared, &s.Subscription)
		}
	}
	if len(x.few) <= few {
		return x
	}
	x.many = topic.NewTrie[*router.Subscription]()
	for _, s := range x.few {
		x.many.Update(s.Filter, func(*router.Subscription, bool) (*router.Subscription, bool) { return s, true })
	}
	return x
}

// outlives notes the end of s, and reports whether the index can stay in use. Catch-up then neither
// rebuilds a large index nor discards a page for each UNSUBSCRIBE. setSize is subscriptionSet.size.
func (x *subIndex) outlives(s *subscription, setSize int64) bool {
	const wasteDivisor = 8 // nobody accounts for the memory of removed subscriptions
	x.removed += subscriptionSize(s.name())
	return x.many != nil && s.share == "" && x.removed <= setSize/wasteDivisor
}

// match appends to dst the subscriptions whose filters match the given topic.
func (x *subIndex) match(dst []*router.Subscription, name string) []*router.Subscription {
	dst = x.matchWithEnded(dst, name)
	if x.removed > 0 {
		dst = slices.DeleteFunc(dst, func(s *router.Subscription) bool { return s.Ended })
	}
	return dst
}

func (x *subIndex) matchWithEnded(dst []*router.Subscription, name string) []*router.Subscription {
	if x.p2p != nil && topic.Addressee(name) == x.client {
		dst = append(dst, x.p2p)
	}
	if x.many != nil {
		return x.many.MatchAppend(dst, name)
	}
	for _, s := range x.few {
		if topic.Match(s.Filter, name) {
			dst = append(dst, s)
		}
	}
	return dst
}

// matches reports whether any subscription matches the given topic. It includes the ended ones,
// because store.Query.Match runs without the lock and must not change.
func (x *subIndex) matches(name string) bool {
	var room [4]*router.Subscription
	return len(x.matchWithEnded(room[:0], name)) > 0
}

// filters returns the filters of the subscriptions that have a backlog.
func (x *subIndex) filters(q queuing) []string {
	all := make([]string, 0, len(x.few)+1)
	if x.p2p != nil {
		all = append(all, topic.AddressedTo(x.client))
	}
	for _, s := range x.few {
		if q.hasBacklog(s) && !s.Ended {
			all = append(all, s.Filter)
		}
	}
	return all
}
