package session

// With Options.IsolateUsers, a client ID stays with its user. This file holds the rule, and
// owner_users.go collects its facts. The rule only adds refusals, so a CONNECT that it allows is
// handled in the same way as without the option.

// protection says whether a user keeps its client IDs. Only stored users and those of a password
// file do, unless they are banned. The broker cannot tell whether any other user still exists, so
// such a user's sessions could block their IDs forever.
type protection byte

const (
	unprotected    protection = iota
	maybeProtected            // this node's list of users may lack the user
	protected
)

// idRequest describes a user's attempt to connect with a client ID.
type idRequest struct {
	isBound   bool // bindClientId or clientid= gives the ID to this user
	resumes   bool // the CONNECT continues this user's own session
	isOwnName bool // the ID is this user's name

	namesake     protection // of the user whose name is the ID
	owner        protection // of another user who has a session with the ID
	ownerIsBound bool       // bindClientId or clientid= gives the ID to that owner
}

// idDecision is the answer to an idRequest.
type idDecision byte

const (
	idAllowed       idDecision = iota
	idOfNamesake               // the ID is another user's name
	idOfOwner                  // the ID has another user's session
	idNeedsUserList            // only a current list of users can decide
)

// decide applies the claims to a client ID in the order of their strength: the configuration, a
// user's name, and an existing session.
func (r idRequest) decide() idDecision {
	nameWins := r.isOwnName && r.namesake == protected && !r.ownerIsBound
	switch {
	case r.isBound, r.resumes, nameWins:
		return idAllowed
	case r.namesake == protected && !r.isOwnName:
		return idOfNamesake
	case r.owner == protected:
		return idOfOwner
	case r.owner == maybeProtected, r.namesake == maybeProtected && !r.isOwnName:
		return idNeedsUserList
	}
	return idAllowed
}
