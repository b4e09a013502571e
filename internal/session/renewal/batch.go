package renewal

import (
	"crypto/rand"
	"crypto/sha256"
	"sync"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

const (
	// maxCopiedBytes is the size up to which a message is copied for each session that it is
	// pending for. A reference costs the returning session a request.
	maxCopiedBytes = 1 << 10
	maxBodies      = 10_000 // that a batch remembers
)

// batch holds what the sessions that are renewed together have in common.
type batch struct {
	*round
	limits Limits
	run    string       // a level of the carriers' topics
	count  atomic.Int64 // of the topics

	bodiesMu syncutil.SlowMutex
	// bodies holds the large messages that a carrier contains. The value is nil until another
	// session needs the message, so that a broadcast is stored twice, and anything else once.
	bodies map[bodyKey]*store.Position

	checks sync.Map // store.Position -> *slowOnce; see checkOnce
}

// bodyKey identifies a message by its content, which stays the same from one renewal to the next.
type bodyKey struct {
	sum       [sha256.Size]byte
	expires   int64
	publisher store.Publisher
}

func (ro *round) newBatch(limits Limits) *batch {
	return &batch{round: ro, limits: limits, run: rand.Text(), bodies: map[bodyKey]*store.Position{}}
}

func (b *batch) newTopic() string { return carrier.Topic(b.run, int(b.count.Add(1))) }

// offer lets later sessions share the given messages.
func (b *batch) offer(keys []bodyKey) {
	b.bodiesMu.Lock()
	defer b.bodiesMu.Unlock()
	for _, key := range keys {
		if _, found := b.bodies[key]; !found && len(b.bodies) < maxBodies {
			b.bodies[key] = nil
		}
	}
}

// share returns the position of a body that has been offered, and stores it if necessary.
func (b *batch) share(key bodyKey, body *store.Message) (at store.Position, isShared bool, err error) {
	b.bodiesMu.Lock()
	defer b.bodiesMu.Unlock()
	switch stored, isOffered := b.bodies[key]; {
	case !isOffered:
		return at, false, nil
	case stored != nil:
		return *stored, true, nil
	}

	at, err = store.Await(func(done store.Completion) { b.opts.Store.Append(body, done, 0) })
	if err == nil {
		b.bodies[key] = &at
	}
	return at, true, err
}

// checkOnce returns the result of the first check of a position in this batch.
func (b *batch) checkOnce(at store.Position, check func() error) error {
	once, _ := b.checks.LoadOrStore(at, new(slowOnce))
	return once.(*slowOnce).do(check)
}

// volume counts the bytes of the carriers that the sessions of the cluster refer to.
type volume struct{ used atomic.Int64 }

// volumeOf returns the part of the volume that a session holds.
func volumeOf(s *store.Session) int64 {
	b, _ := s.Imported()
	return int64(b.Size)
}

// add changes the volume, unless it would grow beyond the limit. A backlog that has not grown is
// therefore always kept.
func (v *volume) add(growth, limit int64) bool {
	if v.used.Add(growth) > limit && growth > 0 {
		v.undo(growth)
		return false
	}
	return true
}

func (v *volume) undo(growth int64) { v.used.Add(-growth) }
