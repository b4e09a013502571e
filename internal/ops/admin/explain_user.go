package admin

import (
	"cmp"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// checkUser checks whether the list of users keeps out a client that is not connected. owner is
// the user of the client's session, if it has one.
func (e *explainer) checkUser(owner string) bool {
	o, last, name := &e.a.opts, e.lastEnd(), owner
	if !o.AcceptsUsers() {
		return true
	}
	if last != nil {
		name = cmp.Or(last.User, owner)
	}
	if !o.Users.Ready() {
		unavailable := "the list of users is unavailable, because " + e.here() + " has not read it yet"
		if last != nil && last.ReasonCode == mqtt.ServerUnavailable {
			return e.stop(fmt.Sprintf("the client was refused %s: %s", e.when(last), unavailable), readUsersRemedy)
		}
		e.unknown(unavailable + ", so the client's user could not be checked")
		return true
	}
	u, _ := o.Users.Find(cmp.Or(name, e.id))
	if !u.Revoked || o.ShadowOf(u.Name) != "" {
		return true
	}
	// A connection that outlived the deletion was admitted by another method, such as a token.
	outlived := last != nil && last.IsDisconnect() && last.ReasonCode != mqtt.NotAuthorized && last.last.After(u.Changed)
	if name == "" || outlived {
		e.step("client", "a stored user named %q was deleted %s, but the client may authenticate in another way", u.Name, e.ago(u.Changed))
		return true
	}
	return e.stop(fmt.Sprintf("the client's user %q was deleted %s", name, e.ago(u.Changed)),
		"to enroll the device again, give it the password from rocketmqtt users add -- "+shellQuote(name))
}

// explainAbsentUser is the last check for a user who has no connection, and no client ID to check.
func (e *explainer) explainAbsentUser() bool {
	user := e.question.User
	if !e.checkUser(user) {
		return false
	}
	// A client was refused before it got an ID, or its session has ended.
	if e.lastEnd() != nil || e.lostBacklog() != nil {
		return e.explainAbsence()
	}
	e.unknown("only recent events are kept, and none of them names this user")
	return e.stop(fmt.Sprintf("no client of user %q is connected or has a session", user)+e.unnamedRefusals(),
		"check the exact spelling of the name, that the device logs in with it, and the address and port that it connects to")
}
