package admin

import (
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// treeInaccuracy is how much too early the topic tree may date a message.
const treeInaccuracy = 100 * time.Millisecond

// lateness says whether a subscription began after a message.
type lateness int

const (
	inTime lateness = iota
	maybeLate
	tooLate
)

// noteLateSubscription checks whether all of the matching subscriptions are newer than the last
// message. That is the cause only if nothing would block the next message.
func (e *explainer) noteLateSubscription() {
	subs := e.matchingSubscriptions()
	if e.last == nil || len(subs) == 0 {
		return
	}
	result := tooLate
	for i := range subs {
		result = min(result, e.latenessOf(&subs[i]))
	}

	switch result {
	case inTime:
	case maybeLate:
		e.unknown("the client subscribed at about the time of the last message, and may have missed it; publish another one")
	case tooLate:
		why, remedy := "which was not retained", "or publish with RETAIN so that later subscribers get the last value"
		if e.last.Retained && e.last.Size > 0 {
			why, remedy = "and does not ask for retained messages", "or subscribe without $share/ and with Retain Handling 0"
		}
		e.step("filter", "the subscription is newer than the last message")
		e.fallback.Cause = fmt.Sprintf("the client subscribed after the last message, %s, so this subscription has not received it", why)
		e.fallback.Remedy = "publish again now that the client is subscribed, " + remedy
		e.fallback.Unblocked = true
	}
}

// matchingSubscriptions returns the client's subscriptions to the topic, with their positions.
func (e *explainer) matchingSubscriptions() (all []store.Subscription) {
	if c := e.a.opts.Sessions.Client(e.id); c != nil {
		for _, f := range c.Filters() {
			all = append(all, f.Subscription)
		}
	} else if stored, _ := e.a.opts.Store.Load(e.id); stored != nil { // checkClient loaded it
		all = subscriptionsOf(stored)
	}
	return slices.DeleteFunc(all, func(s store.Subscription) bool {
		return !(&Filter{Filter: s.Filter, Given: s.Filter == store.P2P}).matches(e.topic, e.id)
	})
}

// latenessOf compares positions in the log if it can, because they are exact, and times otherwise.
func (e *explainer) latenessOf(s *store.Subscription) lateness {
	const noRetained = 2 // the value of Retain Handling
	isShared := unshared(s.Filter) != s.Filter
	gotNothing := e.client.Connection != nil && e.client.Connection.Sent == 0
	gap := e.a.clock().ToWall(s.Since).Sub(*e.last.Time)

	switch {
	case e.last.Retained && e.last.Size > 0 && !isShared && s.RetainHandling != noRetained:
		return inTime
	case isShared && !gotNothing: // a new member also gets what was pending for its group
		return inTime
	case e.lastAt != nil && slices.ContainsFunc(s.Start, func(at store.Position) bool { return at.Queue == e.lastAt.Queue }):
		if e.lastAt.Below(s.Start) {
			return tooLate
		}
		return inTime
	case gap > treeInaccuracy, gotNothing && gap > -treeInaccuracy:
		return tooLate
	case gap > 0:
		return maybeLate
	}
	return inTime
}
