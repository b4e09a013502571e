package session

// With Options.IsolateUsers, a client ID stays with its user. This file holds the rule, and
// owner_users.go collects its facts. The rule only adds refusals, so a CONNECT that it allows is
// handled in the same way as without the option.

// protection says whether another user keeps a client ID.
type protection byte

const (
	unprotected    protection = iota
	maybeProtected            // this node's list of users may lack the user
	protected
)

// idRequest describes a user's attempt to connect with a client ID.
type idRequest struct {
	// isGiven means that the operator has given the ID to this user, with a binding or as the name
	// of a stored user or one of a password file.
	isGiven  bool
	resumes  bool // the CONNECT continues this user's own session
	inherits bool // this user is the heir of the ID's owner; see owner_heir.go

	namesake protection // of another user who has connected with the ID as its name
	owner    protection // of another user who has a session with the ID
}

// idDecision is the answer to an idRequest.
type idDecision byte

const (
	idAllowed       idDecision = iota
	idOfNamesake               // the ID is another user's name
	idOfOwner                  // the ID has another user's session
	idNeedsUserList            // only a current list of users can decide
)

// decide applies the claims to a client ID, strongest first.
func (r idRequest) decide() idDecision {
	if r.inherits {
		r.owner = unprotected
	}
	switch {
	case r.isGiven, r.resumes:
		return idAllowed
	case r.namesake == protected:
		return idOfNamesake
	case r.owner == protected:
		return idOfOwner
	case r.owner == maybeProtected, r.namesake == maybeProtected:
		return idNeedsUserList
	}
	return idAllowed
}
