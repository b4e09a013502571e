package webhook

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
)

// idBytes is the length of an ID before it is written in hexadecimal.
const idBytes = 16

// identifyRequest gives each message its ID, and returns the ID of their request.
func (w *Config) identifyRequest(posts []*consumer.Message) string {
	if w.BatchSize == 1 {
		return identify(posts[0])
	}
	ids := sha256.New()
	for _, p := range posts {
		ids.Write([]byte(identify(p)))
	}
	return hex.EncodeToString(ids.Sum(nil)[:idBytes])
}

// identify returns an ID that is the same on every node and after a restart. The position is not
// enough, because a store that was replaced or restored uses the same offsets again.
func identify(p *consumer.Message) string {
	if p.ID != "" {
		return p.ID
	}
	// The embedded log has the single queue 0, so the store time takes its place. On RocketMQ that
	// time is not stable, because the retained copy of a message has its own.
	parts := [...]uint64{
		cmp.Or(uint64(p.Queue), uint64(p.Order.Time)), uint64(p.Offset), xxhash.Sum64String(p.Topic), xxhash.Sum64(p.Payload),
	}
	if p.Offset < 0 {
		parts[0], parts[1] = rand.Uint64(), rand.Uint64()
	}
	b := make([]byte, 0, 8*len(parts))
	for _, part := range parts {
		b = binary.BigEndian.AppendUint64(b, part)
	}
	sum := sha256.Sum256(b)
	p.ID = hex.EncodeToString(sum[:idBytes])
	return p.ID
}
