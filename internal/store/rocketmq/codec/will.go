package codec

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// WillKey returns the UNIQ_KEY of a will message, which is the same on every node.
func WillKey(client string, id uint64) string {
	return fmt.Sprintf("%016X%016X", store.OriginOf(client), id)
}

// isWillKey reports whether key is a WillKey of the client with the given store.Message.Origin. A
// will thus needs no property to mark it. The key of a delayed message does not match, because it
// is not derived from the publisher.
func isWillKey(key []byte, origin uint64) bool {
	var hash [8]byte
	const digits = 2 * len(hash)
	if len(key) != 2*digits {
		return false
	}
	_, err := hex.Decode(hash[:], key[:digits])
	return err == nil && binary.BigEndian.Uint64(hash[:]) == origin
}
