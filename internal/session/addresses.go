package session

import (
	"cmp"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// addressLocked returns rec with the topic on which the session gets it (see store.Addresses). That
// is the first of those for which the rule has the best result. group is the shared subscription
// that the message came through, if any.
//
// A resend may match no subscription any longer. It then gets the first topic that mayRead accepts,
// which may be nil for a message that has not been assigned to the session.
func (set *subscriptionSet) addressLocked(rec *store.Record, client, group string, origin uint64, mayRead func(string) bool) *store.Record {
	if rec.Addresses == nil {
		return rec
	}
	if s := set.find(group); s != nil {
		return rec.For(s.Filter, s.Only)
	}
	if group != "" {
		_, filter, _, _ := topic.ParseShare(group) // already validated
		return rec.For(filter, mayRead)
	}

	c := addressChoice{rec: rec, set: set, index: set.indexLocked(client), origin: origin}
	c.considerCandidates()
	switch {
	case !c.found && mayRead != nil:
		return rec.For("#", mayRead)
	case !c.found || c.best.Topic == rec.Topic:
		return rec
	}
	return new(rec.At(c.best))
}

// addressChoice is the state of one call to addressLocked.
type addressChoice struct {
	rec    *store.Record
	set    *subscriptionSet
	index  *subIndex
	origin uint64

	found bool
	best  store.Address
	rank  [3]byte // of best: the rule's result, the QoS, and 1 if the message is queued
}

// considerCandidates goes through the addresses or the subscriptions, whichever are fewer.
func (c *addressChoice) considerCandidates() {
	addresses := c.rec.Addresses
	// Whether a subscription inherits the message depends on the topic, so its first match is not
	// enough.
	if addresses.Len() <= len(c.index.few) || c.set.ended.Len() > 0 {
		for a := range addresses.All() {
			c.consider(a)
		}
		return
	}

	for _, s := range c.index.few {
		if a, found := addresses.Find(s.Filter, s.Only); found {
			c.consider(a)
		}
	}
	if s := c.index.p2p; s != nil {
		if a, found := addresses.Find(topic.AddressedTo(c.index.client), s.Only); found {
			c.consider(a)
		}
	}
}

func (c *addressChoice) consider(a store.Address) {
	var room [4]*router.Subscription
	subs := c.index.match(room[:0], a.Topic)
	if a.Kind == store.Slashed {
		subs = slices.DeleteFunc(subs, func(s *router.Subscription) bool { return !store.EndsInSlash(s.Filter) })
	}
	if len(subs) == 0 {
		return
	}

	var d delivery
	rec := c.rec.At(a)
	result := d.apply(&rec, subs, c.set, c.origin, nil)
	rank := [3]byte{byte(result), d.qos}
	if d.queued && d.qos == 0 {
		rank[2] = 1
	}
	if !c.found || cmp.Or(slices.Compare(rank[:], c.rank[:]), cmp.Compare(c.best.Order, a.Order)) > 0 {
		c.found, c.best, c.rank = true, a, rank
	}
}

// addressLocked is subscriptionSet.addressLocked for a message that has not been sent yet.
func (out *sender) addressLocked(rec *store.Record) *store.Record {
	return out.subs.addressLocked(rec, out.id, "", out.origin, nil)
}

// addressResendLocked is subscriptionSet.addressLocked for a message that is in flight.
func (out *sender) addressResendLocked(rec *store.Record, group string) *store.Record {
	may := out.authz.perms.Load()
	return out.subs.addressLocked(rec, out.id, group, out.origin, func(name string) bool { return may == nil || may.MayRead(name).Allowed })
}
