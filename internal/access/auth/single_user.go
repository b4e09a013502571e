package auth

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
)

// SingleUser admits the one user whose name and password are in the configuration. It leaves the
// clients with any other user name to the next authentication method.
type SingleUser struct {
	Username string
	Password string
}

const singleUserHint = "the client's password must match the password setting"

// Authenticate implements Authenticator. Timing reveals neither which of the two was wrong, nor
// their lengths.
func (u *SingleUser) Authenticate(r *Request) (Identity, Result) {
	name, password := sameDigest(u.Username, r.Username), sameDigest(u.Password, string(r.Password))
	switch {
	case !name || !r.HasUsername:
		return Identity{Err: errors.New("different user name")}, NotKnown
	case !password || u.Password == "":
		return Identity{Err: &HintError{Err: errors.New("wrong password"), Hint: singleUserHint}}, WrongPassword
	}
	return Identity{Principal: u.Username}, Allowed
}

func sameDigest(want, given string) bool {
	a, b := sha256.Sum256([]byte(want)), sha256.Sum256([]byte(given))
	return subtle.ConstantTimeCompare(a[:], b[:]) == 1
}
