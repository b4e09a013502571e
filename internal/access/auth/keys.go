package auth

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/MicahParks/jwkset"
)

// Keys is an immutable set of keys that verify tokens.
type Keys struct {
	all  []*key
	weak int
}

// minRSABits is the size below which an RSA key must not be used for tokens [RFC 7518, 3.3].
const minRSABits = 2048

// WeakKeyHint tells an operator what to do about the keys that Keys.Weak counts.
const WeakKeyHint = "an RSA key needs at least 2048 bits: sign the tokens with a new key"

var errWeakKey = errors.New(WeakKeyHint)

// Weak returns the number of keys that were skipped because they are too short.
func (k *Keys) Weak() int { return k.weak }

// key is a verification key with the algorithms that it may be used for. The restriction prevents a
// public key from being accepted as an HMAC secret.
type key struct {
	id      string // the JWK's "kid", if any
	methods []string
	issuer  string      // the JWK's "issuer", with which Entra ID restricts a key to a tenant
	value   any         // in the form that package jwt expects
	removed atomic.Bool // set when a reload drops the key
}

// Len returns the number of keys.
func (k *Keys) Len() int { return len(k.all) }

// Has reports whether the set contains a key that could match a token's key ID. If either the token
// or a key has no ID, they count as matching.
func (k *Keys) Has(id string) bool {
	return id == "" || slices.ContainsFunc(k.all, func(k *key) bool { return k.id == "" || k.id == id })
}

// SecretKey returns a set with one shared secret, for tokens signed with HS256, HS384 or HS512.
func SecretKey(secret []byte) *Keys {
	return &Keys{all: []*key{{methods: []string{"HS256", "HS384", "HS512"}, value: secret}}}
}

// ParseKeys parses public keys, either from PEM (keys or certificates) or from a JSON Web Key Set.
func ParseKeys(b []byte) (*Keys, error) {
	if bytes.HasPrefix(bytes.TrimSpace(b), []byte("{")) {
		keys, err := ParseKeySet(b)
		switch {
		case err != nil || keys.Len() > 0:
		case keys.weak > 0:
			return nil, errWeakKey
		default:
			return nil, errNoUsableKey
		}
		return keys, err
	}
	all := &Keys{}
	for block, rest := pem.Decode(b); block != nil; block, rest = pem.Decode(rest) {
		public, err := publicKey(block)
		if err != nil {
			return nil, err
		}
		k, err := newKey("", public)
		if err != nil {
			return nil, err
		}
		if k.isWeak() {
			all.weak++
			continue
		}
		all.all = append(all.all, k)
	}
	if len(all.all) == 0 && all.weak > 0 {
		return nil, errWeakKey
	}
	if len(all.all) == 0 {
		return nil, errors.New("no public key found: want PEM (BEGIN PUBLIC KEY) or a JSON Web Key Set")
	}
	return all, nil
}

func publicKey(b *pem.Block) (any, error) {
	switch b.Type {
	case "PUBLIC KEY":
		return x509.ParsePKIXPublicKey(b.Bytes)
	case "RSA PUBLIC KEY":
		return x509.ParsePKCS1PublicKey(b.Bytes)
	case "CERTIFICATE":
		c, err := x509.ParseCertificate(b.Bytes)
		if err != nil {
			return nil, err
		}
		return c.PublicKey, nil
	}
	return nil, fmt.Errorf("%q is not a public key: extract one with openssl pkey -pubout, and keep the private key with the token issuer",
		b.Type)
}

var errNoUsableKey = errors.New("no key in the JSON Web Key Set can verify a token")

// ParseKeySet parses a JSON Web Key Set, skipping keys that cannot verify signatures. The result is
// empty if the provider has withdrawn all usable keys.
func ParseKeySet(b []byte) (*Keys, error) {
	var set struct{ Keys []json.RawMessage }
	if err := json.Unmarshal(b, &set); err != nil {
		return nil, fmt.Errorf("not a JSON Web Key Set: %w", err)
	}
	if set.Keys == nil {
		return nil, errors.New(`not a JSON Web Key Set: "keys" is missing`)
	}
	all := &Keys{}
	for _, raw := range set.Keys {
		switch k := parseJWK(raw); {
		case k == nil:
		case k.isWeak():
			all.weak++
		default:
			all.all = append(all.all, k)
		}
	}
	return all, nil
}

// parseJWK returns nil unless raw is a public key for signatures [RFC 7517, 4].
func parseJWK(raw json.RawMessage) *key {
	var m struct {
		jwkset.JWKMarshal
		Issuer string `json:"issuer"`
	}
	if json.Unmarshal(raw, &m) != nil { // the field that cannot be read may be a restriction
		return nil
	}
	isForSignatures := m.USE == "" || m.USE == jwkset.UseSig
	mayVerify := m.KEYOPS == nil || slices.Contains(m.KEYOPS, jwkset.KeyOpsVerify)
	if !isForSignatures || !mayVerify {
		return nil
	}

	m.X5U, m.X5C, m.X5T, m.X5TS256 = "", nil, "", "" // these fields only duplicate the key
	parsed, err := jwkset.NewJWKFromMarshal(m.JWKMarshal, jwkset.JWKMarshalOptions{}, jwkset.JWKValidateOptions{SkipAll: true})
	if err != nil {
		return nil
	}
	k, err := newKey(m.KID, parsed.Key())
	if err != nil {
		return nil
	}

	if alg := string(m.ALG); alg != "" && alg != "Ed25519" { // RFC 9864's name for EdDSA
		if !slices.Contains(k.methods, alg) {
			return nil
		}
		k.methods = []string{alg}
	}
	k.issuer = m.Issuer
	return k
}

func newKey(id string, public any) (*key, error) {
	switch k := public.(type) {
	case *rsa.PublicKey:
		return &key{id: id, methods: []string{"RS256", "RS384", "RS512", "PS256", "PS384", "PS512"}, value: k}, nil
	case *ecdsa.PublicKey:
		method := map[int]string{256: "ES256", 384: "ES384", 521: "ES512"}[k.Curve.Params().BitSize]
		if method == "" {
			return nil, fmt.Errorf("the curve %s is not supported for tokens", k.Curve.Params().Name)
		}
		return &key{id: id, methods: []string{method}, value: k}, nil
	case ed25519.PublicKey:
		return &key{id: id, methods: []string{"EdDSA"}, value: k}, nil
	}
	return nil, fmt.Errorf("a key of type %T cannot verify tokens", public)
}

func (k *key) isWeak() bool {
	public, ok := k.value.(*rsa.PublicKey)
	return ok && public.N.BitLen() < minRSABits
}

// same reports whether two keys accept the same tokens. A key with other restrictions counts as a
// different one, because a reload would otherwise keep the old restrictions.
func (k *key) same(other *key) bool {
	if secret, ok := k.value.([]byte); ok {
		b, ok := other.value.([]byte)
		return ok && bytes.Equal(secret, b)
	}

	public, ok := k.value.(interface{ Equal(crypto.PublicKey) bool })
	hasSameRestrictions := k.id == other.id && k.issuer == other.issuer && slices.Equal(k.methods, other.methods)
	return ok && hasSameRestrictions && public.Equal(other.value)
}

// KeySource provides the keys that verify tokens. It must be safe for concurrent use.
type KeySource interface {
	// Keys returns the current keys. id is the key that the caller needs, and the source may block
	// for a few seconds to fetch it. An error means that the keys are unavailable, so the token can
	// be neither accepted nor rejected.
	Keys(id string) (*Keys, error)
}

// KeyFile is a KeySource whose keys are replaced when their file changes.
type KeyFile struct{ current atomic.Pointer[Keys] }

// NewKeyFile returns a KeyFile with the given initial keys.
func NewKeyFile(first *Keys) *KeyFile {
	f := &KeyFile{}
	f.current.Store(first)
	return f
}

// Keys implements KeySource.
func (f *KeyFile) Keys(string) (*Keys, error) { return f.current.Load(), nil }

// Reload replaces the keys. An identity becomes invalid if its token was signed with a key that has
// been removed.
func (f *KeyFile) Reload(next *Keys) { f.Replace(next) }

// Replace is like Reload, but also reports whether a key was removed.
func (f *KeyFile) Replace(next *Keys) (removed bool) {
	// An identity refers to the first key that has matched its token. That key has to stay in the
	// set, even if it is listed twice, or a later removal would not reach the identity.
	old := f.current.Load()
	for i, k := range next.all {
		if first := slices.IndexFunc(old.all, k.same); first >= 0 {
			next.all[i] = old.all[first]
		}
	}
	f.current.Store(next)

	for _, k := range old.all {
		if !slices.ContainsFunc(next.all, k.same) {
			k.removed.Store(true)
			removed = true
		}
	}
	return removed
}
