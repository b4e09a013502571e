package auth

import (
	"net/netip"
	"strings"
	"testing"
)

// The expected passwords were computed with Python's hmac module, and also with:
//
//	printf %s "$id" | openssl dgst -sha1 -hmac "$key" -binary | base64
func TestPassword(t *testing.T) {
	tests := []struct{ key, id, want string }{
		{"s3cret", "c1", "IsTuWTi4EoSHSAGxAQJRX1PL43c="},
		{"12345678", "GID@@@device-1", "Pi85sEN1IwqRWpjnlmzuQU/m10g="},
		{"schlüssel", "gerät/%", "oyINpTJF6Bz8sDMXURyN0Ylc1c8="},
		{"k", "", "OoSiGO5mZSCbtw6EUl3YN2RaGWU="},
		// the key is longer than the hash's block size
		{strings.Repeat("x", 100), strings.Repeat("y", 300), "vk3NKzJPTAjca9bIOllzHx8QcS0="},
	}
	for _, tt := range tests {
		if got := Password(tt.key, tt.id); got != tt.want {
			t.Errorf("key %q, client %q: got %s, want %s", tt.key, tt.id, got, tt.want)
		}
	}
}

func request(id, login string) *Request {
	r := &Request{ClientID: id, Remote: netip.MustParseAddrPort("192.0.2.1:5000")}
	if login == "" {
		return r
	}
	name, password, both := strings.Cut(login, ":")
	r.HasUsername, r.Username = true, name
	r.HasPassword, r.Password = both, []byte(password)
	return r
}

func TestSignature(t *testing.T) {
	const right = "IsTuWTi4EoSHSAGxAQJRX1PL43c="
	s := &Signature{Username: "fleet", Keys: NewSignatureKeys("s3cret")}
	tests := []struct {
		name   string
		id     string
		login  string // name:password
		result Result
	}{
		{"right", "c1", "fleet:" + right, Allowed},
		{"password of another client", "c2", "fleet:" + right, BadCredentials},
		{"different user name", "c1", "Fleet:" + right, BadCredentials},
		{"longer user name", "c1", "fleet2:" + right, BadCredentials},
		{"no padding", "c1", "fleet:" + strings.TrimSuffix(right, "="), BadCredentials},
		{"prefix", "c1", "fleet:I", BadCredentials},
		{"trailing newline", "c1", "fleet:" + right + "\n", BadCredentials},
		{"empty password", "c1", "fleet:", BadCredentials},
		{"user name only", "c1", "fleet", BadCredentials},
		{"secret key as password", "c1", "fleet:s3cret", BadCredentials},
		{"nothing", "c1", "", BadCredentials},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			who, result := s.Authenticate(request(tt.id, tt.login))
			if result != tt.result || (who.Principal == "fleet") != (result == Allowed) {
				t.Errorf("got %+v, %v", who, result)
			}
		})
	}
}

// withAnonymous returns a chain that accepts clients without credentials and passes all others to
// the given Authenticator.
func withAnonymous(a Authenticator) Authenticator {
	return NewChain(Method{LoginAnonymous, &Anonymous{OnlyWithoutCredentials: true}}, Method{LoginSignature, a})
}

// MQTT 5 allows a password without a user name. Such a client is neither authenticated nor treated
// as anonymous.
func TestPasswordWithoutName(t *testing.T) {
	s := withAnonymous(&Signature{Username: "fleet", Keys: NewSignatureKeys("s3cret")})
	r := &Request{ClientID: "c1", HasPassword: true, Password: []byte(Password("s3cret", "c1"))}
	if _, result := s.Authenticate(r); result != BadCredentials {
		t.Errorf("got %v", result)
	}
}

// A zero Signature refuses every client, even one that signs with the empty key.
func TestSignatureWithoutKey(t *testing.T) {
	if _, result := new(Signature).Authenticate(request("c1", ":"+Password("", "c1"))); result != BadCredentials {
		t.Errorf("got %v", result)
	}
}

func TestAnonymous(t *testing.T) {
	open, local := &Anonymous{}, &Anonymous{LoopbackOnly: true}
	tests := []struct {
		name   string
		a      Authenticator
		remote string
		login  string
		result Result
	}{
		{"open", open, "192.0.2.1:5000", "", Allowed},
		{"open, with a user name", open, "192.0.2.1:5000", "somebody:x", Allowed},
		{"local", local, "127.0.0.1:5000", "", Allowed},
		{"local, IPv6", local, "[::1]:5000", "", Allowed},
		{"local, IPv4-mapped", local, "[::ffff:127.0.0.1]:5000", "", Allowed},
		{"remote", local, "192.0.2.1:5000", "", NotAuthorized},
		{"remote, IPv6", local, "[2001:db8::1]:5000", "", NotAuthorized},
		{"in a chain", withAnonymous(&Signature{Username: "u", Keys: NewSignatureKeys("k")}), "192.0.2.1:5000", "", Allowed},
		{
			"in a chain, wrong user name", withAnonymous(&Signature{Username: "u", Keys: NewSignatureKeys("k")}),
			"192.0.2.1:5000", "v:x", BadCredentials,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := request("c1", tt.login)
			r.Remote = netip.MustParseAddrPort(tt.remote)
			if who, result := tt.a.Authenticate(r); result != tt.result || who.Principal != "" {
				t.Errorf("got %+v, %v", who, result)
			}
		})
	}
	if _, result := local.Authenticate(&Request{}); result != NotAuthorized {
		t.Errorf("unknown address: got %v", result)
	}
}

func TestTrustedUserName(t *testing.T) {
	optional, required := &Anonymous{TrustUsername: true}, &Anonymous{TrustUsername: true, RequireUsername: true}
	for _, tt := range []struct {
		a           *Anonymous
		login, user string
		want        Result
	}{
		{optional, "ann:anything", "ann", Allowed},
		{optional, "", "", Allowed},
		{optional, "ann\n", "", NotKnown},
		{required, "ann", "ann", Allowed},
		{required, "", "", NoUsername},
		{required, ":", "", NoUsername},
	} {
		if who, got := tt.a.Authenticate(request("c", tt.login)); got != tt.want || who.Principal != tt.user {
			t.Errorf("%+v, %q: %v, %+v", tt.a, tt.login, got, who)
		}
	}
}
