package auth

import (
	"crypto/subtle"
	"strings"
)

// ReuseHash returns the hash that a user has in a password file, if that is a hash of password with
// the same kind and cost as fresh. Otherwise it returns fresh, which is a new hash of password.
// The broker cannot tell a new salt from a new password, so it would disconnect the user's clients.
func ReuseHash(file []byte, name, password, fresh string) string {
	want, err := parseHash(fresh)
	if err != nil {
		return fresh
	}

	for line := range strings.Lines(string(file)) {
		user, text, _ := strings.Cut(line, ":")
		if strings.TrimSpace(user) != name {
			continue
		}
		text, _, _ = strings.Cut(strings.TrimSpace(text), clientIDOption)
		withoutRole := text[:max(strings.LastIndexByte(text, ':'), 0)] // SCRAM has colons too
		for _, old := range []string{text, withoutRole} {
			h, err := parseHash(old)
			isSameCost := err == nil && h.kind == want.kind && h.iterations == want.iterations
			if isSameCost && h.isWholeHashOf([]byte(password)) {
				return old
			}
		}
	}
	return fresh
}

// isWholeHashOf is like matches, but also checks the server key of SCRAM, so that setting the
// password again repairs a damaged one.
func (h *hash) isWholeHashOf(password []byte) bool {
	if h.kind != scramHash {
		return h.matches(password)
	}
	keys, err := scramKeys(password, h.salt, h.iterations)
	return err == nil && subtle.ConstantTimeCompare(keys.StoredKey, h.sum)&subtle.ConstantTimeCompare(keys.ServerKey, h.serverKey) == 1
}
