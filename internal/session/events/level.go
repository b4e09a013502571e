package events

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// maxLevel is the maximum length of an escaped client ID, in bytes.
const maxLevel = 512

// level converts a client ID, which can be any string, into a valid topic level and RocketMQ key.
// It percent-encodes the characters / + # and %, as well as spaces and control characters, which
// keys cannot contain. Different IDs therefore have different levels. If the result would exceed
// maxLevel, it returns "%long-" followed by a hash of the ID.
func level(client string) string {
	var b strings.Builder
	for i := range len(client) {
		if c := client[i]; plain(c) {
			b.WriteByte(c)
		} else {
			b.WriteByte('%')
			b.WriteString(strings.ToUpper(hex.EncodeToString([]byte{c})))
		}
	}
	if b.Len() > maxLevel {
		sum := sha256.Sum256([]byte(client))
		return "%long-" + hex.EncodeToString(sum[:16])
	}
	return b.String()
}

func plain(c byte) bool {
	switch c {
	case '/', '+', '#', '%', 0x7F:
		return false
	}
	return c > ' '
}
