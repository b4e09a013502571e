package auth

// Anonymous accepts clients without checking credentials. It ignores any user name or password, so
// the principal is always empty.
type Anonymous struct {
	// LoopbackOnly refuses clients that do not connect from a loopback address.
	LoopbackOnly bool
	// OnlyWithoutCredentials accepts only clients that send neither a user name nor a password, and
	// leaves the others to the next authentication method.
	OnlyWithoutCredentials bool
}

// AnonymousHint tells an operator how to admit clients that were refused with NotAuthorized.
const AnonymousHint = "without authentication, only local clients may connect: set username and secretKey, or allowAnonymous=true"

// Authenticate implements Authenticator.
func (a *Anonymous) Authenticate(r *Request) (Identity, Result) {
	// Many clients send an empty string for a field that was left blank.
	if a.OnlyWithoutCredentials && (r.Username != "" || len(r.Password) > 0) {
		return Identity{}, NotKnown
	}
	if a.LoopbackOnly && !r.Remote.Addr().Unmap().IsLoopback() {
		return Identity{}, NotAuthorized
	}
	return Identity{}, Allowed
}
