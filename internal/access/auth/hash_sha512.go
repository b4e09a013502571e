package auth

import (
	"crypto/rand"
	"crypto/sha512"
	"encoding/base64"
)

// HashSHA512 returns a password's hash in the format of mosquitto 1.6. It is cheap to guess, so use
// HashPassword unless that version has to read the file.
func HashSHA512(password string) (string, error) {
	const saltSize = 12 // the only size that mosquitto accepts
	h := hash{kind: shaHash, salt: make([]byte, saltSize)}
	_, _ = rand.Read(h.salt) // never fails
	sum, err := h.compute([]byte(password), sha512.Size)
	return "$6$" + base64.StdEncoding.EncodeToString(h.salt) + "$" + base64.StdEncoding.EncodeToString(sum), err
}
