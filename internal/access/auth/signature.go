package auth

import (
	"crypto/hmac"
	"crypto/sha1" // required by the Java proxy's method; HMAC does not need collision resistance
	"crypto/subtle"
	"encoding/base64"
	"errors"
)

// Signature is the Java proxy's authentication method. All clients share one user name, and each
// derives its password from its client ID and a secret key. The password is HMAC-SHA1(key, client
// ID) in padded standard Base64, with both inputs in UTF-8. The principal is the user name.
type Signature struct {
	Username  string
	SecretKey string
	// SkipOtherUsers leaves clients with a different user name, or none, to the next authentication
	// method instead of refusing them.
	SkipOtherUsers bool
}

// SignatureHint tells an operator which credentials clients must send. It applies to clients that
// were refused with BadCredentials.
const SignatureHint = "the user name must match the username setting, and the password must be Base64(HMAC-SHA1(secretKey, " +
	"client ID)), not secretKey; for a plain password, set password instead of secretKey"

// Authenticate implements Authenticator. Rejecting a wrong user name takes as long as rejecting a
// wrong password, and timing does not reveal how much of either was correct.
func (s *Signature) Authenticate(r *Request) (Identity, Result) {
	isOwnUser := equal(s.Username, r.Username) && r.HasUsername
	if s.SkipOtherUsers && !isOwnUser {
		return Identity{Err: errors.New("different user name")}, NotKnown
	}

	isSigned := equal(Password(s.SecretKey, r.ClientID), string(r.Password)) && r.HasPassword
	// Anyone can sign with an empty key, so a Signature without a key must refuse every client.
	if !isOwnUser || !isSigned || s.SecretKey == "" {
		return Identity{}, BadCredentials
	}
	return Identity{Principal: s.Username, OwnsClientID: true}, Allowed
}

// Password returns the password for the given client ID.
func Password(secretKey, clientID string) string {
	mac := hmac.New(sha1.New, []byte(secretKey))
	mac.Write([]byte(clientID))
	return base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

// equal compares two strings in constant time. The time depends only on the length of the second
// string.
func equal(want, given string) bool {
	return subtle.ConstantTimeCompare([]byte(want), []byte(given)) == 1
}
