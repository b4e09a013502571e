package auth

import (
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"testing"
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
