package auth

import (
	"crypto/hmac"
	"crypto/sha1" // required by the Java proxy's method; HMAC does not need collision resistance
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"slices"
	"sync/atomic"
)

// Signature is the Java proxy's authentication method. All clients share one user name, and each
// derives its password from its client ID and a secret key. The password is HMAC-SHA1(key, client
// ID) in padded standard Base64, with both inputs in UTF-8. The principal is the user name.
type Signature struct {
	Username string
	Keys     *SignatureKeys // if nil, every client is refused
	// SkipOtherUsers leaves clients with a different user name, or none, to the next authentication
	// method instead of refusing them.
	SkipOtherUsers bool
}

// SignatureKeys holds the secret keys that are valid. It is safe for concurrent use.
type SignatureKeys struct {
	valid atomic.Pointer[[]*signatureKey] // newest first
}

// signatureKey has the functions of an Identity, so that all of the key's clients share them.
type signatureKey struct {
	secret            string
	stillValid, isOld func() bool
}

// NewSignatureKeys returns a set with the given keys. See Replace.
func NewSignatureKeys(secrets ...string) *SignatureKeys {
	k := new(SignatureKeys)
	k.Replace(secrets...)
	return k
}

// Replace sets the valid keys, newest first. The clients of a key that is not among them are no
// longer valid. An empty key is ignored, because anyone can sign with it.
func (k *SignatureKeys) Replace(secrets ...string) {
	var valid []*signatureKey
	for _, secret := range secrets {
		if secret != "" {
			valid = append(valid, &signatureKey{
				secret:     secret,
				stillValid: func() bool { return k.position(secret) >= 0 },
				isOld:      func() bool { return k.position(secret) > 0 },
			})
		}
	}
	k.valid.Store(&valid)
}

func (k *SignatureKeys) position(secret string) int {
	return slices.IndexFunc(*k.valid.Load(), func(key *signatureKey) bool { return key.secret == secret })
}

// signerOf returns the key with which a client has signed its ID, or nil. It always tries them all.
func (k *SignatureKeys) signerOf(r *Request) (signer *signatureKey) {
	if k == nil {
		return nil
	}
	for _, key := range *k.valid.Load() {
		if equal(Password(key.secret, r.ClientID), string(r.Password)) && r.HasPassword {
			signer = key
		}
	}
	return signer
}

// SignatureHint tells an operator which credentials clients must send. It applies to clients that
// were refused with BadCredentials.
const SignatureHint = "the user name must match the username setting, and the password must be Base64(HMAC-SHA1(secretKey, " +
	"client ID)), not secretKey; an earlier key is valid only as previousSecretKey; for a plain password, set password instead of secretKey"

// Authenticate implements Authenticator. Rejecting a wrong user name takes as long as rejecting a
// wrong password, and timing does not reveal how much of either was correct.
func (s *Signature) Authenticate(r *Request) (Identity, Result) {
	isOwnUser := equal(s.Username, r.Username) && r.HasUsername
	if s.SkipOtherUsers && !isOwnUser {
		return Identity{Err: errors.New("different user name")}, NotKnown
	}

	key := s.Keys.signerOf(r)
	if !isOwnUser || key == nil {
		return Identity{}, BadCredentials
	}
	return Identity{Principal: s.Username, OwnsClientID: true, StillValid: key.stillValid, IsOld: key.isOld}, Allowed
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
