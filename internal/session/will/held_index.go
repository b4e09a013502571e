package will

import (
	"cmp"
	"crypto/sha256"
	"slices"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// maxHeld limits the index. An entry takes about 200 bytes, and stands for a connection of several
// kilobytes that has just ended. Further wills can be canceled only under their own client IDs.
const maxHeld = 1 << 20

// fingerprint identifies the user, the topic and the payload of a will. The hash is
// cryptographic, so that a client cannot withdraw another user's will.
type fingerprint [16]byte

func fingerprintOf(user string, w *store.Will) fingerprint {
	u, t, p := sha256.Sum256([]byte(user)), sha256.Sum256([]byte(w.Topic)), sha256.Sum256(w.Payload)
	sum := sha256.Sum256(slices.Concat(u[:], t[:], p[:]))
	return fingerprint(sum[:])
}

// heldWill is an entry of the index. It is immutable.
type heldWill struct {
	client        string
	id            uint64
	fingerprint   fingerprint
	dueAt, lostAt int64
}

// heldIndex finds held wills without a search. It is only a hint, which the store may contradict.
// It is empty except for a short time after a node has stopped.
type heldIndex struct {
	mu       sync.Mutex           // a leaf lock
	byClient map[string]*heldWill // replaced as a whole, and never modified
	// offered has the wills that no connection has tried since the last replace, sorted by lostAt.
	offered map[fingerprint][]*heldWill
}

func (x *heldIndex) current() map[string]*heldWill {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.byClient
}

func (x *heldIndex) replace(byClient map[string]*heldWill) {
	offered := map[fingerprint][]*heldWill{}
	for _, h := range byClient {
		offered[h.fingerprint] = append(offered[h.fingerprint], h)
	}
	for _, list := range offered {
		slices.SortFunc(list, func(a, b *heldWill) int { return cmp.Compare(a.lostAt, b.lostAt) })
	}

	x.mu.Lock()
	defer x.mu.Unlock()
	x.byClient, x.offered = byClient, offered
}

// has reports whether take would return a will.
func (x *heldIndex) has(f fingerprint, before int64) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	list := x.offered[f]
	return len(list) > 0 && list[0].lostAt < before
}

// take removes and returns the oldest will with the given fingerprint, unless it was lost at or
// after the given time. The oldest is the next to be published.
func (x *heldIndex) take(f fingerprint, before int64) *heldWill {
	x.mu.Lock()
	defer x.mu.Unlock()
	list := x.offered[f]
	if len(list) == 0 || list[0].lostAt >= before {
		return nil
	}
	x.offered[f] = list[1:]
	return list[0]
}
