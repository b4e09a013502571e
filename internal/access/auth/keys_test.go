package auth

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

func TestShortRSAKeysAreIgnored(t *testing.T) {
	modulus := func(bits int) *big.Int { return new(big.Int).SetBit(big.NewInt(1), bits-1, 1) }
	jwk := func(bits int) string {
		return fmt.Sprintf(`{"kty":"RSA","e":"AQAB","n":%q}`, base64.RawURLEncoding.EncodeToString(modulus(bits).Bytes()))
	}
	asPEM := func(bits int) string {
		der := x509.MarshalPKCS1PublicKey(&rsa.PublicKey{N: modulus(bits), E: 65537})
		return string(pem.EncodeToMemory(&pem.Block{Type: "RSA PUBLIC KEY", Bytes: der}))
	}
	for _, text := range []string{`{"keys":[` + jwk(1024) + "," + jwk(2048) + `]}`, asPEM(1024) + asPEM(2048)} {
		if keys, err := ParseKeys([]byte(text)); err != nil || keys.Len() != 1 || keys.Weak() != 1 {
			t.Errorf("%s: %+v, %v", text, keys, err)
		}
	}
	for _, text := range []string{`{"keys":[` + jwk(1024) + `]}`, asPEM(1024)} {
		if _, err := ParseKeys([]byte(text)); !errors.Is(err, errWeakKey) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func edKey(seed byte) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(bytes.Repeat([]byte{seed}, ed25519.SeedSize))
}

// edJWK returns the public part of edKey(seed). Each of the further fields begins with a comma.
func edJWK(seed byte, fields string) string {
	public := edKey(seed).Public().(ed25519.PublicKey)
	return fmt.Sprintf(`{"kty":"OKP","crv":"Ed25519","x":%q%s}`, base64.RawURLEncoding.EncodeToString(public), fields)
}

func keySet(t *testing.T, jwks ...string) *Keys {
	t.Helper()
	keys, err := ParseKeySet([]byte(`{"keys":[` + strings.Join(jwks, ",") + `]}`))
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

// logInWithKey presents a token of the issuer "plant" that was signed with edKey(1).
func logInWithKey(t *testing.T, keys KeySource) (Identity, Result) {
	t.Helper()
	token := sign(t, jwt.SigningMethodEdDSA, edKey(1), jwt.MapClaims{"sub": "alice", "iss": "plant", "exp": in(time.Hour)}, nil)
	return (&Token{Sources: []KeySource{keys}, UserClaim: "sub"}).Authenticate(&Request{Password: []byte(token)})
}

func TestRestrictionsOfAKey(t *testing.T) {
	for fields, want := range map[string]Result{
		`,"alg":"EdDSA"`:               Allowed,
		`,"alg":"Ed25519"`:             Allowed,
		`,"alg":"ES256"`:               BadToken,
		`,"key_ops":["sign","verify"]`: Allowed,
		`,"key_ops":[]`:                BadToken,
		`,"issuer":"plant"`:            Allowed,
		`,"issuer":"office"`:           BadToken,
		`,"issuer":["office"]`:         BadToken, // a restriction that cannot be read is not dropped
	} {
		if who, got := logInWithKey(t, NewKeyFile(keySet(t, edJWK(1, fields)))); got != want {
			t.Errorf("%s: %v, %v", fields, got, who.Err)
		}
	}
}

// A token that names a key which the set does not have makes the broker fetch the set again.
func TestKeysHas(t *testing.T) {
	named, unnamed := keySet(t, edJWK(1, `,"kid":"a"`)), keySet(t, edJWK(1, ""))
	if !named.Has("a") || !named.Has("") || named.Has("b") || !unnamed.Has("b") {
		t.Error("Has returned the wrong result")
	}
}

// A client stays connected exactly as long as its key stays unchanged, however many reloads pass.
func TestReplacedKeys(t *testing.T) {
	own := edJWK(1, `,"kid":"a"`)
	for name, tt := range map[string]struct {
		next  []string
		valid bool
	}{
		"unchanged":      {[]string{own}, true},
		"one more":       {[]string{edJWK(2, `,"kid":"b"`), own}, true},
		"withdrawn":      {nil, false},
		"another value":  {[]string{edJWK(2, `,"kid":"a"`)}, false},
		"another ID":     {[]string{edJWK(1, `,"kid":"b"`)}, false},
		"another issuer": {[]string{edJWK(1, `,"kid":"a","issuer":"office"`)}, false},
	} {
		file := NewKeyFile(keySet(t, own))
		who, _ := logInWithKey(t, file)
		file.Reload(keySet(t, own))
		if removed := file.Replace(keySet(t, tt.next...)); removed == tt.valid || who.StillValid() != tt.valid {
			t.Errorf("%s: removed=%t, StillValid=%t", name, removed, who.StillValid())
		}
	}
}

func TestReplacedSecretOrAlgorithm(t *testing.T) {
	rsaFor := func(alg string) *Keys {
		modulus := base64.RawURLEncoding.EncodeToString(bytes.Repeat([]byte{0xff}, 256))
		return keySet(t, fmt.Sprintf(`{"kty":"RSA","e":"AQAB","n":%q,"alg":%q}`, modulus, alg))
	}
	for i, tt := range []struct {
		before, after *Keys
		removed       bool
	}{
		{SecretKey([]byte("one")), SecretKey([]byte("one")), false},
		{SecretKey([]byte("one")), SecretKey([]byte("two")), true},
		{rsaFor("RS256"), rsaFor("RS256"), false},
		{rsaFor("RS256"), rsaFor("PS256"), true},
	} {
		if removed := NewKeyFile(tt.before).Replace(tt.after); removed != tt.removed {
			t.Errorf("row %d: removed=%t", i, removed)
		}
	}
}

// A file has a key twice if it holds both an old and a renewed certificate, for example.
func TestRemovedKeyThatWasListedTwice(t *testing.T) {
	own := edJWK(1, "")
	file := NewKeyFile(keySet(t, own, own))
	before, _ := logInWithKey(t, file)
	if file.Replace(keySet(t, own, own)) || !before.StillValid() {
		t.Fatal("an unchanged set has lost a key")
	}
	after, _ := logInWithKey(t, file)

	file.Reload(keySet(t, edJWK(2, "")))
	if before.StillValid() || after.StillValid() {
		t.Errorf("StillValid is %t for a login before the first reload, and %t after it", before.StillValid(), after.StillValid())
	}
}
