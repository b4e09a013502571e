package bridge

import "hash/maphash"

const (
	// maxEchoes limits the expected echoes. At the limit, outgoing messages wait.
	maxEchoes = 50_000
	// echoTicks is how many ticks of a connection may pass without one of the older echoes arriving
	// before those echoes are no longer expected.
	echoTicks = 30
)

// echoes recognizes the bridge's own messages when a remote broker without No Local sends them
// back. MQTT 3 messages cannot be marked, so they are recognized by topic and payload. Each sent
// message cancels at most one incoming message, so another client's identical message still
// arrives.
type echoes struct {
	seed         maphash.Seed
	newer, older map[uint64]int // by hash, how many echoes are expected
	quiet        int            // ticks since an echo in older arrived
}

func newEchoes() *echoes {
	return &echoes{seed: maphash.MakeSeed(), newer: map[uint64]int{}, older: map[uint64]int{}}
}

func (e *echoes) hash(topic string, payload []byte) uint64 {
	var h maphash.Hash
	h.SetSeed(e.seed)
	_, _ = h.WriteString(topic) // writes to a hash never fail
	_ = h.WriteByte(0)
	_, _ = h.Write(payload)
	return h.Sum64()
}

func (e *echoes) full() bool { return len(e.newer)+len(e.older) >= maxEchoes }

func (e *echoes) expect(topic string, payload []byte) { e.newer[e.hash(topic, payload)]++ }

// consume reports whether a message is an expected echo.
func (e *echoes) consume(topic string, payload []byte) bool {
	if len(e.newer)+len(e.older) == 0 {
		return false
	}
	key, counts := e.hash(topic, payload), e.newer
	if e.older[key] > 0 {
		counts, e.quiet = e.older, 0
	}
	n := counts[key]
	if n > 1 {
		counts[key]--
	} else {
		delete(counts, key)
	}
	return n > 0
}

// tick forgets the echoes that are overdue, for example because the remote broker's permissions
// withhold them.
func (e *echoes) tick() {
	if e.quiet++; e.quiet >= echoTicks || len(e.older) == 0 {
		clear(e.older)
		e.newer, e.older, e.quiet = e.older, e.newer, 0
	}
}

func (e *echoes) reset() {
	clear(e.newer)
	clear(e.older)
}
