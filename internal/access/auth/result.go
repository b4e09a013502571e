package auth

import (
	"errors"
)

// Result is the outcome of authenticating a Request.
type Result int

// The possible results. The numbers in the comments are the MQTT 5 reason code and the MQTT 3.1.1
// return code that the client receives.
const (
	Allowed        Result = iota
	BadCredentials        // the Signature method rejected the user name or password (0x86, 4)
	NotAuthorized         // the client is recognized but not allowed (0x87, 5)
	NotKnown              // try the next method; if there is none, refuse (0x86, 4)
	WrongPassword         // the user exists, but the password is wrong (0x86, 4)
	Busy                  // the client's turn did not come in time (no CONNACK)

	NamelessCertificate // the certificate has no usable name (0x87, 5)
	NoUsername          // the client must send a user name (0x87, 5)
	BadToken            // the token is invalid (0x86, 4)
	TokenExpired        // the token has expired (0x86, 4)
	KeysUnavailable     // the keys to verify the token are unavailable (0x88, 3)
	HookDenied          // the authentication server refused (0x87, 5)
	HookUnavailable     // the authentication server is unavailable (0x88, 3)
	UsersUnavailable    // the node has never read the list of users (0x88, 3)
	WrongProof          // an Exchange failed (0x87)
	NoScram             // the user has no SCRAM hash; the client must not learn this (0x87)
	Continues           // an Exchange needs another step
	numResults
)

// wrongCredentials is the reason that a client is given regardless of whether the user exists.
const wrongCredentials = "wrong user name or password"

// passwordHint is the hint for a wrong password of a file, which command would replace.
func passwordHint(command string) string {
	return "give the client its user's current password; only if that is lost, replace it with " + command +
		", which locks out every client that has it"
}

// refusals holds the texts for each refusal. The client and the operator both see the reason. Only
// the operator sees the hint.
var refusals = [numResults]struct{ reason, hint string }{
	BadCredentials: {reason: wrongCredentials, hint: SignatureHint},
	NotAuthorized:  {reason: "not authorized", hint: AnonymousHint},
	NotKnown:       {reason: wrongCredentials, hint: "no authentication method recognizes this client; check the login setting"},
	WrongPassword:  {reason: wrongCredentials, hint: passwordHint("rocketmqtt passwd FILE USER")},
	Busy: {
		reason: "too many clients are authenticating at once",
		hint:   "the client can retry; cheaper password hashes help, see docs/guides/limits.md",
	},

	NamelessCertificate: {
		reason: "the certificate has no user name", hint: "certificateUser selects the certificate field that holds the user name",
	},
	NoUsername: {reason: "a user name is required", hint: "with bindClientId=replace, the user name is the client ID"},
	BadToken: {
		reason: "the token is not valid", hint: "see err for details; check jwtKeyFile, jwtSecretFile, jwtKeysUrl and jwtClaims",
	},
	TokenExpired: {reason: "the token has expired", hint: "the client needs a new token; also check the clocks"},
	KeysUnavailable: {
		reason: "tokens cannot be verified right now", hint: "check that jwtKeysUrl returns the keys; the client can retry",
	},
	HookDenied: {
		reason: "the authentication server denied access",
		hint:   "the server is set by httpLoginUrl; see err if its response was not a plain refusal",
	},
	HookUnavailable: {
		reason: "the authentication server is unavailable", hint: "restore the server or correct httpLoginUrl; the client can retry",
	},
	UsersUnavailable: {
		reason: "the list of users is unavailable", hint: "rocketmqtt status says why the node cannot read it; the client can retry",
	},
	WrongProof: {reason: wrongCredentials, hint: passwordHint("rocketmqtt passwd --scram FILE USER")},
	NoScram: {
		reason: wrongCredentials, hint: "the user has no SCRAM-SHA-256 hash: create one with rocketmqtt passwd --scram FILE USER",
	},
}

// Undecided returns the result for an authentication server or function that has given no answer.
func Undecided(err error) (Identity, Result) {
	if errors.Is(err, ErrNoTurn) {
		return Identity{Err: err}, Busy
	}
	return Identity{Err: err}, HookUnavailable
}

// Reason describes the refusal in terms that are safe to send to the client.
func (r Result) Reason() string { return refusals[r].reason }

// Hint tells the operator what to change if the client should have been accepted.
func (r Result) Hint() string { return refusals[r].hint }

// HintError is an error whose cause is known well enough to say what the operator should change.
type HintError struct {
	Err  error
	Hint string
}

// Error implements error.
func (e *HintError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *HintError) Unwrap() error { return e.Err }

// HintOf returns the hint of a HintError in err, or fallback if there is none. err may be nil.
func HintOf(err error, fallback string) string {
	if e, ok := errors.AsType[*HintError](err); ok {
		return e.Hint
	}
	return fallback
}
