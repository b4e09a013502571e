package retaindb

import (
	"hash/maphash"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
)

// A client can have a thousand messages in flight, which may be more than its share. A message
// therefore counts from its admission. fair.Usage.Reserve does not fit here, because a publisher
// admits a batch of messages before it writes any, and would wait for itself.

const (
	// reservationTimeout ends the reservation of a message that was never written.
	reservationTimeout = 10 * time.Second
	// At maxReservations, all of them end early. Their messages count once they reach the view.
	maxReservations = 1 << 15
	// fullWindow is the total weight of the reservations that fill a user's fair.Window.
	fullWindow = 1 << 12
)

// reservations holds the messages that have been admitted and have not reached the view.
type reservations struct {
	byTopic map[uint64]reservation // see hashOf
	weights map[string]int64       // by user
	total   amount
	sweptAt time.Time
}

type reservation struct {
	charge
	weight int64
	isOld  bool // it has outlasted one sweep
}

var seed = maphash.MakeSeed()

func hashOf(name string) uint64 { return maphash.String(seed, name) }

// reserveLocked counts a message until its topic is written. room is what its user may still take.
func (q *Quota) reserveLocked(it Item, need, room amount) {
	q.expireLocked()
	all, hash := &q.inFlight, hashOf(it.Topic)
	if earlier, found := all.byTopic[hash]; found {
		if earlier.bytes >= need.bytes {
			return
		}
		q.releaseLocked(hash)
	}

	r := reservation{charge: charge{need, firstOf(it.Topic), it.User}}
	r.weight = max(fullWindow*need.topics/(fair.Window(room.topics)+1), fullWindow*need.bytes/(fair.Window(room.bytes)+1))
	all.byTopic[hash] = r
	q.countReservationLocked(&r, 1)
}

func (q *Quota) releaseLocked(hash uint64) {
	if r, found := q.inFlight.byTopic[hash]; found {
		delete(q.inFlight.byTopic, hash)
		q.countReservationLocked(&r, -1)
	}
}

func (q *Quota) countReservationLocked(r *reservation, times int64) {
	all := &q.inFlight
	q.chargeLocked(&r.charge, times)
	all.total = all.total.plus(r.amount, times)
	if r.weight == 0 {
		return
	}
	all.weights[r.user] += times * r.weight
	if all.weights[r.user] == 0 {
		delete(all.weights, r.user)
	}
}

// expireLocked ends the reservations that have timed out. All of them were made less than one
// timeout after the previous sweep, because each one begins with this call.
func (q *Quota) expireLocked() {
	all := &q.inFlight
	if all.byTopic == nil {
		all.byTopic, all.weights = map[uint64]reservation{}, map[string]int64{}
	}
	age, isFull := time.Since(all.sweptAt), len(all.byTopic) >= maxReservations
	if age < reservationTimeout && !isFull {
		return
	}

	all.sweptAt = time.Now()
	for hash, r := range all.byTopic {
		if r.isOld || isFull || age >= 2*reservationTimeout {
			q.releaseLocked(hash)
		} else {
			r.isOld = true
			all.byTopic[hash] = r
		}
	}
}

// IsWindowFull reports whether a user should wait for its messages in flight. Only a cluster needs
// that, because the other nodes do not know this node's reservations.
func (q *Quota) IsWindowFull(user string) bool {
	if !q.Shares.IsOn() {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.expireLocked()
	return q.inFlight.weights[user] >= fullWindow
}
