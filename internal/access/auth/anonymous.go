package auth

// Anonymous accepts clients without checking credentials. The principal is empty unless
// TrustUsername is set.
type Anonymous struct {
	// LoopbackOnly refuses clients that do not connect from a loopback address.
	LoopbackOnly bool
	// OnlyWithoutCredentials accepts only clients that send neither a user name nor a password, and
	// leaves the others to the next authentication method.
	OnlyWithoutCredentials bool
	// TrustUsername makes the user name that a client sends its principal, without any proof.
	TrustUsername bool
	// RequireUsername refuses clients that send no user name.
	RequireUsername bool
	// StillValid becomes the Identity.StillValid of every client. It may be nil.
	StillValid func() bool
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
	if a.RequireUsername && r.Username == "" {
		return Identity{}, NoUsername
	}
	if a.TrustUsername && r.Username != "" {
		if err := CheckPrincipal(r.Username); err != nil {
			return Identity{Err: err}, NotKnown
		}
		return Identity{Principal: r.Username, StillValid: a.StillValid}, Allowed
	}
	return Identity{StillValid: a.StillValid}, Allowed
}
