package auth

// Result is the answer to a Request.
type Result int

// Answers. The numbers are reason codes of MQTT 5, and return codes of MQTT 3.1.1.
const (
	Allowed        Result = iota
	BadCredentials        // wrong or missing user name or password of Signature: 0x86, or 4
	NotAuthorized         // known but not allowed: 0x87, or 5
	NotKnown              // the login has nothing to say about the client, and another one may: 0x86, or 4, when there is none
	WrongPassword         // of a user in the password file: 0x86, or 4
	Busy                  // too many passwords are being checked: 0x89, or 3

	NamelessCertificate // 0x87, or 5
	BadToken            // 0x86, or 4
	TokenExpired        // 0x86, or 4
	KeysAway            // nobody can say whether the token is valid: 0x88, or 3
	HookDenied          // 0x87, or 5
	HookAway            // the server that decides cannot be asked: 0x88, or 3
	WrongProof          // of an Exchange: 0x87
	NoScram             // the user's hash is none for SCRAM, which the client must not find out: 0x87
	Continues           // no answer yet: an Exchange goes on
	results
)

// wrongLogin is what a client hears whether or not there is such a user.
const wrongLogin = "wrong user name or password"

// refusals say why a client is refused, to the client and the operator, and to the operator alone what to change.
var refusals = [results]struct{ reason, hint string }{
	BadCredentials: {reason: wrongLogin, hint: SignatureHint},
	NotAuthorized:  {reason: "not authorized", hint: AnonymousHint},
	NotKnown:       {reason: wrongLogin, hint: "no login knows this client; the key login names them"},
	WrongPassword:  {reason: wrongLogin, hint: "rocketmqtt passwd FILE USER sets a new password"},
	Busy:           {reason: "too many clients log in at once", hint: "it may try again; passwords that are cheaper to check help, see docs/security.md"},

	NamelessCertificate: {reason: "the certificate has no user name", hint: "certificateUser says which name in it counts"},
	BadToken:            {reason: "the token is not valid", hint: "err says why; keys and claims are those of jwtKeyFile, jwtSecretFile, jwtKeysUrl and jwtClaims"},
	TokenExpired:        {reason: "the token has expired", hint: "the client needs a new one; look at the clocks too"},
	KeysAway:            {reason: "tokens cannot be checked now", hint: "jwtKeysUrl has to answer with keys; the client may try again"},
	HookDenied:          {reason: "the login server says no", hint: "it is the one of httpLoginUrl; err says more if the response was not a plain refusal"},
	HookAway:            {reason: "the login server cannot be asked", hint: "bring it back, or correct httpLoginUrl; the client may try again"},
	WrongProof:          {reason: wrongLogin, hint: "rocketmqtt passwd --scram FILE USER sets a new password"},
	NoScram:             {reason: wrongLogin, hint: "the user cannot log in by SCRAM-SHA-256 yet: rocketmqtt passwd --scram FILE USER sets a password that can"},
}

// Reason says why a client is refused, in words that it may read.
func (r Result) Reason() string { return refusals[r].reason }

// Hint tells the operator what to change when a client is refused that should not be.
func (r Result) Hint() string { return refusals[r].hint }
