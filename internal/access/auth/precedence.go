package auth

import (
	"fmt"
	"slices"
)

// A password file and the stored users may have the same name. The method that comes first then
// decides, both about new logins and about the connections that the other one has admitted.

// hashSource is a method whose users can change while their clients are connected.
type hashSource interface {
	// hashes returns the hashes of a user's valid passwords, newest first, or nil.
	hashes(name string) []string
}

// admission is the password with which a client has logged in.
type admission struct {
	name, hash string
	sources    []hashSource // in the order of the login, up to the one that has admitted the client
}

// position returns the index of the password among the user's valid ones, or -1 if it has ended.
// An import copies the hash, so it ends no connection.
func (a *admission) position() int {
	for _, s := range a.sources {
		if hashes := s.hashes(a.name); hashes != nil {
			return slices.Index(hashes, a.hash)
		}
	}
	return -1
}

func (a *admission) isValid() bool { return a.position() >= 0 }
func (a *admission) isOld() bool   { return a.position() > 0 }

// decidedBy makes who valid for as long as the first source with its name has its password.
func (who Identity) decidedBy(sources []hashSource) Identity {
	a := &admission{who.Principal, who.hash, sources}
	who.StillValid, who.IsOld = a.isValid, a.isOld
	who.Listed = slices.ContainsFunc(sources, func(s hashSource) bool {
		_, isList := s.(*Users)
		return isList
	})
	return who
}

// yieldToEarlier lets the methods before the one that has admitted a client end its connection.
func (who Identity) yieldToEarlier(methods []Method) Identity {
	if who.hash == "" {
		return who
	}
	var sources []hashSource
	for _, l := range methods {
		s, ok := l.Authenticator.(hashSource)
		if !ok {
			continue
		}
		sources = append(sources, s)
		if s.hashes(who.Principal) != nil {
			break
		}
	}
	if len(sources) < 2 {
		return who
	}
	return who.decidedBy(sources)
}

// explainPrecedence adds to the refusal of a wrong password that a later method has the name too,
// because the operator may have changed the password there.
func (who Identity) explainPrecedence(name string, by Method, later []Method) Identity {
	for _, l := range later {
		if m, ok := l.Authenticator.(passwordMethod); ok && m.Has(name) {
			who.Err = &HintError{
				Err:  fmt.Errorf("%s: the password is wrong; %s has this user too, but comes later in login", by.Name, l.Name),
				Hint: HintOf(who.Err, WrongPassword.Hint()),
			}
			break
		}
	}
	return who
}

// Precedence says which password method of a Chain decides about a name.
type Precedence struct {
	// Other is the first method besides the stored users that has the name. It is zero if none has.
	Other Method
	// AcceptsStored is set if a stored user with this name would decide.
	AcceptsStored bool
}

// PrecedenceOf returns who decides about a name. It knows nothing of tokens, certificates and
// servers, whose users cannot be listed.
func (c *Chain) PrecedenceOf(name string) (p Precedence) {
	for _, l := range *c.methods.Load() {
		if l.Name == LoginUsers {
			p.AcceptsStored = true
		} else if m, ok := l.Authenticator.(interface{ Has(name string) bool }); ok && m.Has(name) {
			p.Other = l
			break
		}
	}
	return p
}
