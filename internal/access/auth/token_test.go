package auth

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
)

// signers holds one signing key of each supported type.
type signers struct {
	rsa   *rsa.PrivateKey
	ec    *ecdsa.PrivateKey
	ed    ed25519.PrivateKey
	hmac  []byte
	files []byte // the public keys in PEM
}

func newSigners(t *testing.T) *signers {
	t.Helper()
	s := &signers{hmac: []byte("0123456789abcdef0123456789abcdef")}
	var errs [3]error
	s.rsa, errs[0] = rsa.GenerateKey(rand.Reader, 2048)
	s.ec, errs[1] = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	_, s.ed, errs[2] = ed25519.GenerateKey(rand.Reader)
	if err := errors.Join(errs[:]...); err != nil {
		t.Fatal(err)
	}
	for _, k := range []crypto.PublicKey{&s.rsa.PublicKey, &s.ec.PublicKey, s.ed.Public()} {
		s.files = append(s.files, publicPEM(t, k)...)
	}
	return s
}

func publicPEM(t *testing.T, k crypto.PublicKey) []byte {
	t.Helper()
	der, err := x509.MarshalPKIXPublicKey(k)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})
}

// sign returns a signed token. The entries of header, which may be nil, are added to its header.
func sign(t *testing.T, m jwt.SigningMethod, key any, claims jwt.MapClaims, header map[string]any) string {
	t.Helper()
	token := jwt.NewWithClaims(m, claims)
	for name, value := range header {
		token.Header[name] = value
	}
	text, err := token.SignedString(key)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func mustKeys(t *testing.T, b []byte) *Keys {
	t.Helper()
	k, err := ParseKeys(b)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func in(d time.Duration) int64 { return time.Now().Add(d).Unix() }

// With every key type, a token is accepted only if it is valid and was issued for this client.
func TestToken(t *testing.T) {
	s := newSigners(t)
	login := &Token{
		Sources: []KeySource{NewKeyFile(SecretKey(s.hmac)), NewKeyFile(mustKeys(t, s.files))}, UserClaim: "sub",
		Claims: []Claim{{"aud", "mqtt"}, {"device", "${clientid}"}},
	}
	good := func(change ...any) jwt.MapClaims {
		c := jwt.MapClaims{"sub": "alice", "aud": []string{"other", "mqtt"}, "device": "c1", "exp": in(time.Hour)}
		for i := 0; i < len(change); i += 2 {
			c[change[i].(string)] = change[i+1]
			if change[i+1] == nil {
				delete(c, change[i].(string))
			}
		}
		return c
	}
	hs, edKey := jwt.SigningMethodHS256, s.ed
	for name, tt := range map[string]struct {
		token  string
		result Result
	}{
		"HS256":                 {sign(t, hs, s.hmac, good(), nil), Allowed},
		"HS512":                 {sign(t, jwt.SigningMethodHS512, s.hmac, good(), nil), Allowed},
		"RS256":                 {sign(t, jwt.SigningMethodRS256, s.rsa, good(), nil), Allowed},
		"PS384":                 {sign(t, jwt.SigningMethodPS384, s.rsa, good(), nil), Allowed},
		"ES256":                 {sign(t, jwt.SigningMethodES256, s.ec, good(), map[string]any{"kid": "any"}), Allowed},
		"EdDSA":                 {sign(t, jwt.SigningMethodEdDSA, edKey, good("aud", "mqtt"), nil), Allowed},
		"expired within leeway": {sign(t, hs, s.hmac, good("exp", in(-leeway/2)), nil), Allowed},

		"public key as secret":   {sign(t, hs, publicPEM(t, &s.rsa.PublicKey), good(), nil), BadToken},
		"key file as secret":     {sign(t, hs, s.files, good(), nil), BadToken},
		"no signature":           {sign(t, jwt.SigningMethodNone, jwt.UnsafeAllowNoneSignatureType, good(), nil), BadToken},
		"wrong secret":           {sign(t, hs, []byte("x"), good(), nil), BadToken},
		"critical header":        {sign(t, hs, s.hmac, good(), map[string]any{"crit": []string{"b64"}}), BadToken},
		"unknown algorithm":      {base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"HS1"}`)) + ".e30.", BadToken},
		"expired":                {sign(t, hs, s.hmac, good("exp", in(-time.Hour)), nil), TokenExpired},
		"no expiry":              {sign(t, hs, s.hmac, good("exp", nil), nil), BadToken},
		"expiry is a string":     {sign(t, hs, s.hmac, good("exp", "never"), nil), BadToken},
		"not valid yet":          {sign(t, hs, s.hmac, good("nbf", in(time.Hour)), nil), BadToken},
		"no subject":             {sign(t, hs, s.hmac, good("sub", nil), nil), BadToken},
		"empty subject":          {sign(t, hs, s.hmac, good("sub", ""), nil), BadToken},
		"subject is an object":   {sign(t, hs, s.hmac, good("sub", map[string]any{}), nil), BadToken},
		"trailing newline":       {sign(t, hs, s.hmac, good(), nil) + "\n", Allowed},
		"a refresh token":        {sign(t, hs, s.hmac, good("typ", "Refresh"), nil), BadToken},
		"a logout token":         {sign(t, hs, s.hmac, good(), map[string]any{"typ": "logout+jwt"}), BadToken},
		"bound to a key":         {sign(t, hs, s.hmac, good("cnf", map[string]any{"jkt": "x"}), nil), BadToken},
		"bound to a certificate": {sign(t, hs, s.hmac, good("cnf", map[string]any{"x5t#S256": "x"}), nil), BadToken},
		"wrong client ID":        {sign(t, hs, s.hmac, good("device", "c2"), nil), BadToken},
		"wrong audience":         {sign(t, hs, s.hmac, good("aud", "mqtts"), nil), BadToken},
		"no audience":            {sign(t, hs, s.hmac, good("aud", nil), nil), BadToken},
		"invalid rules":          {sign(t, hs, s.hmac, good("acl", "all"), nil), BadToken},
		"a password":             {"s3cret", NotKnown},
		"a password with dots":   {"a.b.c", NotKnown},
		"nothing":                {"", NotKnown},
	} {
		r := &Request{ClientID: "c1", HasUsername: true, Username: "ignored", HasPassword: true, Password: []byte(tt.token)}
		who, result := login.Authenticate(r)
		if result != tt.result || (who.Principal == "alice") != (result == Allowed) {
			t.Errorf("%s: %v, %+v", name, result, who)
		}
		if result != Allowed {
			if who.Err == nil || (len(tt.token) > 20 && strings.Contains(who.Err.Error(), tt.token[len(tt.token)-10:])) {
				t.Errorf("%s: the error is missing or leaks the token: %v", name, who.Err)
			}
			continue
		}
		if left := time.Until(who.Expires); left <= 0 || left > time.Hour+leeway || !who.StillValid() {
			t.Errorf("%s: the identity expires in %v", name, left)
		}
	}

	login.InUsername, login.Claims = true, login.Claims[:1]
	if who, result := login.Authenticate(&Request{HasUsername: true, Username: sign(t, hs, s.hmac, good(), nil)}); result != Allowed ||
		who.Principal != "alice" {
		t.Errorf("token in the user name: %v, %+v", result, who)
	}
}

// noKeys is a KeySource that is always unavailable.
type noKeys struct{}

func (noKeys) Keys(string) (*Keys, error) { return nil, errors.New("connection refused") }

// Unavailable keys are reported differently from an invalid token, and the keys of other sources
// still work.
func TestTokenWithoutKeys(t *testing.T) {
	s := newSigners(t)
	login := &Token{Sources: []KeySource{noKeys{}, NewKeyFile(SecretKey(s.hmac))}, UserClaim: "sub"}
	claims := jwt.MapClaims{"sub": "alice", "exp": in(time.Hour)}
	for key, want := range map[string]Result{string(s.hmac): Allowed, "another": KeysUnavailable} {
		r := &Request{HasPassword: true, Password: []byte(sign(t, jwt.SigningMethodHS256, []byte(key), claims, nil))}
		if who, result := login.Authenticate(r); result != want {
			t.Errorf("%v, %+v; want %v", result, who, want)
		}
	}
}

// After a key is removed from the file, the tokens that it signed are rejected and their identities
// become invalid. Tokens signed with other keys are unaffected.
func TestKeyFileReload(t *testing.T) {
	s := newSigners(t)
	file := NewKeyFile(mustKeys(t, s.files))
	login := &Token{Sources: []KeySource{file}, UserClaim: "sub"}
	claims := jwt.MapClaims{"sub": "alice", "exp": in(time.Hour)}
	ask := func(m jwt.SigningMethod, key any) (Identity, Result) {
		return login.Authenticate(&Request{HasPassword: true, Password: []byte(sign(t, m, key, claims, nil))})
	}
	byEC, _ := ask(jwt.SigningMethodES256, s.ec)
	byRSA, _ := ask(jwt.SigningMethodRS256, s.rsa)
	file.Reload(mustKeys(t, append(publicPEM(t, s.ed.Public()), publicPEM(t, &s.ec.PublicKey)...)))
	if !byEC.StillValid() || byRSA.StillValid() {
		t.Errorf("StillValid = %v for the kept key (want true), and %v for the removed key (want false)",
			byEC.StillValid(), byRSA.StillValid())
	}
	if _, result := ask(jwt.SigningMethodRS256, s.rsa); result != BadToken {
		t.Errorf("a token signed by the removed key: %v", result)
	}
}

// Key sets are accepted in the form in which identity providers publish them. Shared secrets,
// encryption keys and unknown key types are skipped.
func TestParseKeySet(t *testing.T) {
	s := newSigners(t)
	b64 := base64.RawURLEncoding.EncodeToString
	point, err := s.ec.PublicKey.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	set, err := json.Marshal(map[string]any{"keys": []map[string]any{
		{
			"kty": "RSA", "use": "sig", "kid": "r", "alg": "RS256", "n": b64(s.rsa.N.Bytes()), "e": "AQAB",
			"x5c": []string{"ignored"}, "x5u": "https://not.asked.example",
		},
		{"kty": "EC", "kid": "e", "crv": "P-256", "x": b64(point[1:33]), "y": b64(point[33:])},
		{"kty": "OKP", "crv": "Ed25519", "x": b64(s.ed.Public().(ed25519.PublicKey))},
		{"kty": "oct", "k": b64(s.hmac)},
		{"kty": "RSA", "use": "enc", "n": b64(s.rsa.N.Bytes()), "e": "AQAB"},
		{"kty": "new"},
		{"kty": "RSA", "key_ops": []string{"encrypt"}, "n": b64(s.rsa.N.Bytes()), "e": "AQAB"},
		{"kty": "RSA", "alg": "RSA-OAEP", "n": b64(s.rsa.N.Bytes()), "e": "AQAB"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	keys := mustKeys(t, set)
	if keys.Len() != 3 {
		t.Errorf("%d keys", keys.Len())
	}
	login := &Token{Sources: []KeySource{NewKeyFile(keys)}, UserClaim: "sub"}
	claims := jwt.MapClaims{"sub": "alice", "exp": in(time.Hour)}
	for _, tt := range []struct {
		m    jwt.SigningMethod
		key  any
		kid  any
		want Result
	}{
		{jwt.SigningMethodRS256, s.rsa, "r", Allowed},
		{jwt.SigningMethodRS256, s.rsa, nil, Allowed},
		{jwt.SigningMethodRS256, s.rsa, "e", BadToken},
		{jwt.SigningMethodPS256, s.rsa, "r", BadToken}, // the key is for RS256
		{jwt.SigningMethodES256, s.ec, "e", Allowed},
		{jwt.SigningMethodEdDSA, s.ed, "x", Allowed},
		{jwt.SigningMethodHS256, s.hmac, nil, BadToken},
	} {
		text := sign(t, tt.m, tt.key, claims, map[string]any{"kid": tt.kid})
		if who, result := login.Authenticate(&Request{HasPassword: true, Password: []byte(text)}); result != tt.want {
			t.Errorf("%s, kid %v: %v, %+v", tt.m.Alg(), tt.kid, result, who)
		}
	}
}

func TestInvalidKeys(t *testing.T) {
	s := newSigners(t)
	private, err := x509.MarshalPKCS8PrivateKey(s.ec)
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"":            "no public key found",
		"s3cret":      "no public key found",
		"{":           "not a JSON Web Key Set",
		`{"keys":[]}`: "no key in the JSON Web Key Set",
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})): "openssl pkey -pubout",
	} {
		if _, err := ParseKeys([]byte(text)); err == nil || !strings.Contains(err.Error(), want) ||
			strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// Rules use EMQX's formats. Unsupported features are rejected, because ignoring them would grant
// too much.
func TestParseRules(t *testing.T) {
	all := acl.Publish | acl.Read
	rest := acl.Entry{Actions: all, All: true, Source: "w"}
	for text, want := range map[string][]acl.Entry{
		`{}`:                       nil,
		`{"acl":[]}`:               {},
		`{"is_superuser":true}`:    {{Allow: true, Actions: all, All: true, Source: "w"}},
		`{"is_superuser":"1"}`:     SuperuserRules("w"),
		`{"is_superuser":"false"}`: nil,
		`{"is_superuser":[true]}`:  nil,
		`{"is_superuser":0}`:       nil,
		`{"is_superuser":"-1"}`:    nil,
		`{"acl":{"pub":null}}`:     {rest},

		`{"is_superuser":"99999999999999999999"}`:                               nil,
		`{"acl":[{"permission":"deny","action":"all","topic":"x","qos":null}]}`: {{Actions: all, Filter: "x", Source: "w"}},
		`{"acl":[{"permission":"deny","action":"pub","topic":"${cert_common_name}/#","qos":"2,1,0","retain":null}]}`: {
			{Actions: acl.Publish, Filter: "pump/#", Source: "w"},
		},
		`{"is_superuser":false,"acl":{}}`: {rest},
		`{"acl":[{"permission":"allow","action":"publish","topic":"a","topics":""}]}`: {
			{Allow: true, Actions: acl.Publish, Filter: "a", Source: "w"},
		},
		`{"acl":{"sub":["eq b/#"],"pub":["a/${username}"]}}`: {
			{Allow: true, Actions: acl.Publish, Filter: "a/%u", Source: "w"},
			{Allow: true, Actions: acl.Read, Filter: "b/#", Exact: true, Source: "w"},
			rest,
		},
		`{"acl":[{"permission":"deny","action":"all","topics":["x","y"],"qos":[0,1,2],"retain":"all"},{"permission":"allow","action":"publish","topic":"t/${clientid}"}]}`: {
			{Actions: all, Filter: "x", Source: "w"},
			{Actions: all, Filter: "y", Source: "w"},
			{Allow: true, Actions: acl.Publish, Filter: "t/%c", Source: "w"},
		},
	} {
		if got, err := ParseRules(decode(t, text), &Request{ProxyCommonName: "pump"}, "w"); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
	for text, want := range map[string]string{
		`{"acl":"all"}`: "want a list or an object",
		`{"acl":["a"]}`: "not an object",
		`{"acl":[{"permission":"maybe","action":"all","topic":"a"}]}`:                      "allow or deny",
		`{"acl":[{"permission":"allow","action":"read","topic":"a"}]}`:                     "want publish, subscribe or all",
		`{"acl":[{"permission":"allow","action":"all"}]}`:                                  "no topic",
		`{"acl":[{"permission":"allow","action":"all","topic":7}]}`:                        "not a topic filter",
		`{"acl":[{"permission":"allow","action":"all","topic":"a/#/b"}]}`:                  "not a topic filter",
		`{"acl":[{"permission":"allow","action":"all","topic":"a","qos":[0]}]}`:            "QoS",
		`{"acl":[{"permission":"allow","action":"all","topic":"a","retain":false}]}`:       "retain",
		`{"acl":[{"permission":"allow","action":"all","topic":"a","qos":[0,0,0]}]}`:        "QoS",
		`{"acl":[{"permission":"allow","action":"all","topic":"a","ipaddr":"10.0.0.1"}]}`:  `"ipaddr" of a rule is not supported`,
		`{"acl":[{"permission":"allow","action":"all","topic":"a","topics":["b"]}]}`:       "both topic and topics",
		`{"acl":[{"permission":"deny","action":"all","topic":"a","topics":"b"}]}`:          "topics is not a list",
		`{"acl":[{"permission":"deny","action":"all","topic":"${zone}/#"}]}`:               "${zone} is not supported",
		`{"acl":[{"permission":"deny","action":"all","topic":"${client_attrs.group}/#"}]}`: "${client_attrs.group} is not supported",
		`{"acl":{"pub":"a"}}`:             "not a list",
		`{"acl":{"publish":[],"get":[]}}`: "want publish",
		fmt.Sprintf(`{"acl":{"pub":["a"%s]}}`, strings.Repeat(`,"a"`, maxRules)): "the maximum is 1000",
	} {
		if got, err := ParseRules(decode(t, text), &Request{ProxyCommonName: "pump"}, "w"); err == nil ||
			!strings.Contains(err.Error(), want) || got != nil {
			t.Errorf("%.80s: %v, want %q", text, err, want)
		}
	}
}

func decode(t *testing.T, text string) (reply map[string]any) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &reply); err != nil {
		t.Fatal(err)
	}
	return reply
}
