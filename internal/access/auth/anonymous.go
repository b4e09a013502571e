package auth

// Anonymous lets everybody in. A user name or password that a client gives is neither checked nor believed: the principal
// is always empty.
type Anonymous struct {
	// LoopbackOnly refuses clients whose connection does not come from this machine, should they get here at all.
	LoopbackOnly bool
	// Nameless lets in only who gives neither user name nor password: another login may know the others.
	Nameless bool
}

// AnonymousHint tells an operator how clients get in that were refused with NotAuthorized.
const AnonymousHint = "without login only this machine may connect: set username and secretKey, or allowAnonymous=true"

// Authenticate implements Authenticator.
func (a *Anonymous) Authenticate(r *Request) (Identity, Result) {
	// Many clients send a field that was left blank as an empty string.
	if a.Nameless && (r.Username != "" || len(r.Password) > 0) {
		return Identity{}, NotKnown
	}
	if a.LoopbackOnly && !r.Remote.Addr().Unmap().IsLoopback() {
		return Identity{}, NotAuthorized
	}
	return Identity{}, Allowed
}
