package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"hash"
	"strings"
)

// signer computes the Standard Webhooks signatures of the body that is written to it.
type signer []hash.Hash

func newSigner(keys [][]byte, id, timestamp string) (s signer) {
	for _, key := range keys {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(id + "." + timestamp + "."))
		s = append(s, mac)
	}
	return s
}

// Write implements io.Writer.
func (s signer) Write(b []byte) (int, error) {
	for _, mac := range s {
		mac.Write(b)
	}
	return len(b), nil
}

func (s signer) header() string {
	signatures := make([]string, len(s))
	for i, mac := range s {
		signatures[i] = "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	}
	return strings.Join(signatures, " ")
}
