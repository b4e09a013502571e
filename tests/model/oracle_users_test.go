package model

import (
	"maps"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// The rules in this file follow docs/guides/provisioning.md. The oracle replays the changes of a
// user. If a node need not have a change yet, it continues both with and without that change.

const (
	// userLag is the time in which a change reaches all healthy nodes.
	userLag = 2 * time.Second
	// maxOldPasswords is the number of old passwords that a user can keep.
	maxOldPasswords = 4
)

// An account is a possible state of a user, as far as it matters for one password.
type account struct {
	current string // "" if the user does not exist
	keptTo  span   // contains the end of that password, if it is kept as an old one
}

func (a account) apply(c *userChange, password string) account {
	keptTo := c.shift(c.keep)
	switch {
	case c.deletes:
		return account{}
	case c.endsOld:
		return account{current: a.current}
	case c.password == a.current && c.result != userReplaced && c.result != userCreated:
		return a
	case c.keep == 0 || c.result == userCreated || c.password == password:
		keptTo = span{}
	case a.current != password:
		keptTo = span{min(keptTo.from, a.keptTo.from), min(keptTo.to, a.keptTo.to)}
	}
	return account{c.password, keptTo}
}

// resultOf returns what the API must answer in this state.
func (a account) resultOf(c *userChange) string {
	switch {
	case !c.setsPassword() && a.current == "":
		return userNotFound
	case c.endsOld:
		return oldEnded
	case c.deletes:
		return userDeleted
	case a.current == "":
		return userCreated
	case c.adds:
		return userExists
	case a.current == c.password:
		return userUnchanged
	}
	return userReplaced
}

func (c *userChange) acknowledged() bool {
	return c.result != resultUnknown && c.result != deletedLocally
}

func (c *userChange) keeps() bool { return c.keep > 0 || c.result == userUnchanged }

// sharedBy returns from when RocketMQ has a change for good, if it ever gets it.
func (o *oracle) sharedBy(c *userChange) instant {
	local := o.sites[0]
	if !local.clustered || (c.acknowledged() && !o.userLosses.overlaps(span{c.from, o.readBy(c.to)})) {
		return c.to
	}
	return slices.Concat(local.faults, o.userLosses).afterGap(c.to, local.grace())
}

// readBy returns when every running node must have read what RocketMQ had at t.
func (o *oracle) readBy(t instant) instant {
	return o.sites[0].unreachable.extend(o.sites[0].grace()).afterGap(t, userLag)
}

// dueOn returns from when a node must apply a change.
func (o *oracle) dueOn(node *machine, c *userChange) instant {
	switch {
	case c.result == resultUnknown, c.result == deletedLocally && c.node.wipes.overlaps(span{c.to, o.sharedBy(c)}):
		return never
	case node == c.node:
		return c.to
	}
	return o.readBy(o.sharedBy(c))
}

// unseenBy returns the earlier changes of the same user that the node of c could not know.
func (o *oracle) unseenBy(c *userChange) []*userChange {
	local := o.sites[0]
	return where(o.userChanges[:slices.Index(o.userChanges, c)], func(e *userChange) bool {
		// During a fault, e may be stored only on the broker that this node cannot reach.
		outOfReach := local.disturbed(e.span) && c.node.impairments.extend(local.grace()).overlaps(c.span)
		return e.user == c.user && (o.sharedBy(e) > c.from || outOfReach) && o.dueOn(c.node, e) > c.from
	})
}

// mayLose reports whether an earlier change that c did not know of may prevail. See "Merging" in
// docs/design/users.md.
func (o *oracle) mayLose(c *userChange) bool {
	return slices.ContainsFunc(o.unseenBy(c), func(e *userChange) bool {
		hadNothingToDo := (c.result == userUnchanged || c.result == userNotFound) && o.sharedBy(e) > c.from
		keptNone := e.keep == 0 || e.result != userReplaced
		return hadNothingToDo || c.adds || c.endsOld || (!c.deletes && (e.deletes || (keptNone && c.keeps()) || e.overlaps(c.span)))
	})
}

// mayVanish reports whether a later rotation may have replaced c without knowing of it. If both
// keep old passwords, the result is as if c had not happened.
func (o *oracle) mayVanish(c *userChange, later []*userChange) bool {
	return c.keeps() && slices.ContainsFunc(later, func(l *userChange) bool {
		return (l.keeps() || l.endsOld) && slices.Contains(o.unseenBy(l), c)
	})
}

// accounts returns the states that a user may have during a window.
func (o *oracle) accounts(user, password string, during window, due func(*userChange) instant) []account {
	states := map[account]bool{{}: true}
	for i, c := range o.userChanges[:during.begun] {
		if c.user != user || c.undone < during.from || c.result == tooManyPasswords || c.result == userExists {
			continue
		}
		mayLose, next := o.mayLose(c), map[account]bool{}
		isDue := i < during.finished && due(c) <= during.from && c.undone > during.to
		if !isDue || mayLose || o.mayVanish(c, o.userChanges[i+1:during.begun]) {
			next = maps.Clone(states)
		}
		for a := range states {
			if c.adds && a.current != "" && !mayLose { // it knew of the user
				next[a] = true
				continue
			}
			// If it found a user that had been deleted, then it did not know of the deletion.
			if hasLost := mayLose && a.current == "" && (c.result == userReplaced || c.result == userUnchanged); !hasLost {
				next[a.apply(c, password)] = true
			}
		}
		states = next
	}
	return slices.Collect(maps.Keys(states))
}

// accountsFor returns the states that the user of a login may have on its node.
func (o *oracle) accountsFor(l *login, during window) []account {
	return o.accounts(l.user, l.password, during, func(c *userChange) instant { return o.dueOn(l.node, c) })
}

// validity tells whether the password of a login was valid on its node.
func (o *oracle) validity(l *login, during window) permission {
	p := permission{always: true}
	for _, a := range o.accountsFor(l, during) {
		keptTo := a.keptTo.widen(time.Millisecond) // the precision of stored times
		p.always = p.always && (a.current == l.password || during.to < keptTo.from)
		p.ever = p.ever || a.current == l.password || during.from < keptTo.to
	}
	return p
}

// windowOf treats the changes at either end of a span as concurrent with it.
func (o *oracle) windowOf(s span) window {
	return window{
		span:     s,
		finished: len(where(o.userChanges, func(c *userChange) bool { return c.to < s.from })),
		begun:    len(where(o.userChanges, func(c *userChange) bool { return c.from <= s.to })),
	}
}

func (o *oracle) checkUsers() {
	for i, c := range o.userChanges {
		o.checkUserResult(c, i)
	}
	for _, list := range o.oldLists {
		o.checkOldList(list)
	}
	for _, l := range o.logins {
		switch valid := o.validity(l, l.opened); {
		case l.admitted() && !valid.ever:
			o.report("revoked password admitted", "%v", l)
		case l.admitted():
			o.checkRevocation(l)
			o.checkEndOfLogin(l)
		case l.denied() && valid.always:
			o.report("valid password called wrong", "%v", l)
		case !l.denied() && valid.always == valid.ever && !o.mayLackList(l) && !o.impaired(o.sites[0], l.opened.span):
			o.report("login refused without cause", "%v", l)
		}
	}
}

// checkOldList requires that a list has no login with the current password and, if it claims to be
// complete, every login with an old one.
func (o *oracle) checkOldList(list *oldList) {
	for _, l := range o.logins {
		isCurrent := func(a account) bool { return a.current == l.password }
		states, isListed := o.accountsFor(l, list.window), slices.Contains(list.ids, l.id)
		isConnected := l.admitted() && l.opened.to < list.from && list.to < l.ended
		switch {
		case isListed && len(where(states, isCurrent)) == len(states) && !o.hashedTwice(l):
			o.report("current password listed as old", "%v, at %v", l, list.from)
		case !isListed && list.complete && isConnected && !slices.ContainsFunc(states, isCurrent) && o.validity(l, list.window).always &&
			!o.impaired(o.sites[0], list.span):
			o.report("old password not listed", "%v, by node %d at %v", l, list.node.port, list.from)
		}
	}
}

// checkStoredUser requires that a client is served only while its password is valid.
func (o *oracle) checkStoredUser(c *connection) {
	l := c.login
	if l == nil {
		return
	}
	l.opened, l.ended = o.windowOf(c.opened), c.ended.from
	if !o.validity(l, l.opened).ever {
		o.report("revoked password admitted", "%v", l)
	}
	o.checkRevocation(l)
}

// mayBeRevoked reports whether a client's password may have been invalid when its connection ended.
func (o *oracle) mayBeRevoked(c *connection) bool {
	return c.login != nil && !o.validity(c.login, o.windowOf(span{max(c.opened.from, c.ended.from-userLag), c.ended.to})).always
}

// mayLackList reports whether a node was rightly unavailable while it read the very first user.
func (o *oracle) mayLackList(l *login) bool {
	first := slices.IndexFunc(o.userChanges, func(c *userChange) bool { return c.setsPassword() && c.acknowledged() })
	return o.sites[0].clustered && l.connack == nil &&
		first >= 0 && l.opened.overlaps(span{o.userChanges[first].from, o.userChanges[first].to + userLag})
}

// checkUserResult requires that a change has seen all those that any node had acknowledged.
func (o *oracle) checkUserResult(c *userChange, index int) {
	due := func(e *userChange) instant {
		if e.acknowledged() && !slices.Contains(o.unseenBy(c), e) {
			return e.to
		}
		return o.dueOn(c.node, e)
	}
	possible := slices.ContainsFunc(o.accounts(c.user, c.password, window{c.span, index, index}, due),
		func(a account) bool { return a.resultOf(c) == c.result })
	if c.result == tooManyPasswords {
		keeps := func(e *userChange) bool { return e.user == c.user && e.to+e.keep >= c.from }
		possible = c.keep > 0 && len(where(o.userChanges[:index], keeps)) >= maxOldPasswords
	}
	if c.acknowledged() && !possible {
		o.report("wrong result for a user", "%s on node %d at %v: %s", c.user, c.node.port, c.from, c.result)
	}
}

// checkRevocation requires that a connection ends with its password.
func (o *oracle) checkRevocation(l *login) {
	for _, c := range where(o.userChanges, func(c *userChange) bool { return c.user == l.user }) {
		due := max(o.dueOn(l.node, c), l.opened.to) + 1
		for _, stale := range []span{at(due), {c.to + c.keep + pause, c.to + c.keep + userLag}} {
			if c.keeps() || o.mayLose(c) { // a timer ends the connections of an old password
				stale.to = stale.from + userLag
			}
			if l.opened.to < stale.from && stale.to < min(l.ended, o.end) && !o.mayStay(l, stale) {
				o.report("revoked user still connected", "%v, at %v", l, stale.to)
			}
		}
	}
}

// mayStay reports whether the password of a login may be valid during a span, or may have ended so
// recently that its timer is not due yet.
func (o *oracle) mayStay(l *login, during span) bool {
	return slices.ContainsFunc(o.accountsFor(l, o.windowOf(during)), func(a account) bool {
		return a.current == l.password || (a.keptTo != span{} && during.to <= a.keptTo.to+time.Millisecond+userLag)
	})
}

// hashedTwice reports whether a connection ended while two changes were merged that had both set
// its password. Their salts differ, so no node can tell that the passwords are equal.
func (o *oracle) hashedTwice(l *login) bool {
	setsIt := func(c *userChange) bool { return c.password == l.password && c.result != userUnchanged }
	return slices.ContainsFunc(where(o.userChanges, setsIt), func(c *userChange) bool {
		return slices.ContainsFunc(where(o.unseenBy(c), setsIt), func(e *userChange) bool {
			return c.from <= l.ended && l.ended <= o.readBy(max(o.sharedBy(c), o.sharedBy(e)))
		})
	})
}

// checkEndOfLogin requires a cause for a disconnect. No fault allows a node to blame the password.
func (o *oracle) checkEndOfLogin(l *login) {
	if l.ended == never || o.hashedTwice(l) || !o.validity(l, o.windowOf(span{max(l.opened.from, l.ended-userLag), l.ended})).always {
		return
	}
	if (l.disconnect != nil && l.disconnect.Code == mqtt.NotAuthorized) || (!l.drained && !o.impaired(o.sites[0], at(l.ended))) {
		o.report("user disconnected without cause", "%v, at %v", l, l.ended)
	}
}
