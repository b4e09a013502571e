package auth

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"

	"github.com/xdg-go/scram"

	"github.com/rocketmqtt/rocketmqtt/internal/base/cores"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
)

// verifier is the part that the methods with password hashes have in common.
type verifier struct {
	key     [sha256.Size]byte // HMAC key for digest, random for each process
	hashing *throttle.Semaphore
}

func newVerifier() verifier {
	// At most half of the CPUs hash passwords, so that connected clients are still served.
	const maxWaiting = 5000
	return verifier{key: randomKey(), hashing: throttle.NewSemaphore(max(1, cores.Count()/2), maxWaiting)}
}

// limited runs a slow check of a password when it is its turn. It returns Allowed, WrongPassword or
// Busy.
func (v *verifier) limited(r *Request, check func() bool) Result {
	if !v.hashing.Enter(r.WaitUntil) {
		return Busy
	}
	defer v.hashing.Leave()

	switch {
	case r.IsGone():
		return Busy
	case check() && r.HasPassword: // a missing password must not match the hash of an empty one
		return Allowed
	}
	return WrongPassword
}

func (v *verifier) digest(b []byte) *[sha256.Size]byte {
	mac := hmac.New(sha256.New, v.key[:])
	mac.Write(b)
	return (*[sha256.Size]byte)(mac.Sum(nil))
}

// number maps a name to a number that a client cannot predict.
func (v *verifier) number(name string) uint64 {
	return binary.BigEndian.Uint64(v.digest([]byte(name))[:])
}

func randomKey() (k [32]byte) {
	_, _ = rand.Read(k[:]) // never fails
	return k
}

// passwordMethod is a method that looks up password hashes by user name.
type passwordMethod interface {
	Has(name string) bool
	// verify is like Authenticate, but returns at once for an unknown user.
	verify(r *Request) (Identity, Result)
	// decoy takes as long as refusing a wrong password, so that timing does not reveal which users
	// exist. It reports whether a real check would have returned Busy.
	decoy(r *Request) (busy bool)
	// scramUser returns the hash of a user that the method has, or the reason to refuse SCRAM.
	scramUser(name string) (*hash, Identity, Result)
	scramDecoy(name string) scram.StoredCredentials
}

// authenticateAlone implements Authenticator for a method that is not part of a Chain.
func authenticateAlone(m passwordMethod, r *Request) (Identity, Result) {
	who, result := m.verify(r)
	if result == NotKnown && r.HasUsername && m.decoy(r) {
		return Identity{}, Busy
	}
	return who, result
}
