package retaindb

import (
	"errors"
	"fmt"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// Quota limits the retained messages of a view, and divides the limits among the users. The
// exported fields must be set before its first use. It is safe for concurrent use.
type Quota struct {
	Topics int64 // maximum number per first-level topic, or 0 for no limit
	Bytes  int64 // maximum total size, or 0 for no limit
	// Shares limits each user to its share, if both limits are set. It may be nil.
	Shares *fair.Switch

	DB       *pebble.DB
	Kind     byte                      // see TopicKey
	CountKey func(first string) []byte // returns the key of a first-level topic's counter
	// Totals returns the number and size of the messages in the view.
	Totals func() (messages, bytes int64)
	// Describe decodes a stored message. The result may alias value.
	Describe func(r pebble.Reader, value []byte) (Item, error)
	// StoredSize returns the size of a stored message. If it is nil, that is the size of value.
	StoredSize func(value []byte) int64

	updating sync.RWMutex // read-locked by each Update; precedes mu
	mu       sync.Mutex
	scopes   map[uint64]*scope // written with both locks held
	inFlight reservations
	statuses fair.Allowance // see quota_status.go
}

// Item is a retained message as the Quota sees it.
type Item struct {
	Topic string
	User  string // see store.Publisher.Holder
	Size  int64  // an estimate of the stored size, which is equal for equal messages

	Status Status
}

const resource = "the retained messages"

func (q *Quota) isolates(it Item) bool {
	return q.Shares.IsOn() && q.Topics > 0 && q.Bytes > 0 && it.User != fair.Nobody
}

// TryAdmit is Admit for a message that fits regardless of its topic and user. It does not read the
// database. If it returns false, the caller has to call Admit.
func (q *Quota) TryAdmit(it Item) bool {
	if !q.isolates(it) {
		messages, bytes := q.Totals()
		return (q.Bytes <= 0 || bytes+it.Size <= q.Bytes) && (q.Topics <= 0 || messages < q.Topics)
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	messages, bytes := q.Totals()
	need := amount{1, it.Size}
	used := amount{messages, bytes}.plus(q.inFlight.total, 1).plus(need, 1)
	if used.topics > q.Topics/2 || used.bytes > q.Bytes/2 {
		return false
	}
	q.reserveLocked(it, need, q.leastRoom())
	return true
}

// leastRoom returns how much any user may take while the limits are at most half used.
func (q *Quota) leastRoom() amount {
	return amount{fair.Room(q.Topics/2, q.Topics/2), fair.Room(q.Bytes/2, q.Bytes/2)}
}

// admitWithinLimits is Admit without the exception for status messages.
func (q *Quota) admitWithinLimits(it Item) error {
	// Read first, so that a message that reaches the view meanwhile is not missed.
	q.mu.Lock()
	inFlight := q.inFlight.total
	_, followsAnother := q.inFlight.byTopic[hashOf(it.Topic)]
	q.mu.Unlock()
	need, replaced, err := q.growth(it)
	if err != nil {
		return err
	}

	var used amount
	_, used.bytes = q.Totals()
	if added := it.Size - replaced; q.Bytes > 0 && added > 0 && need.bytes > 0 && used.bytes+added > q.Bytes {
		err := q.refuse(allBytes, "maxRetainedBytes", "retained messages use %d bytes, and the limit is %d", used.bytes, q.Bytes)
		if need.topics == 0 {
			err = fmt.Errorf("%w: %w", store.ErrReplacement, err)
		}
		return err
	}
	if need.topics > 0 && q.Topics > 0 {
		first := topic.First(it.Topic)
		used.topics, err = kv.ReadCounter(q.DB, q.CountKey(first))
		if err != nil {
			return err
		}
		if used.topics >= q.Topics {
			return q.refuse(first, "maxRetainedTopicNum", "this first-level topic has %d retained messages, and the limit is %d",
				used.topics, q.Topics)
		}
	}

	// A replacement is exempt from the share, so that a user's topics stay up to date.
	if !q.isolates(it) || need.topics == 0 || followsAnother {
		return nil
	}
	return q.admitShare(it, need, used.plus(inFlight, 1).plus(need, 1))
}

// growth returns what a message adds to the view, and the stored size of the one that it replaces.
// The bytes of a replacement are exact only near the limit, which spares decoding the others.
func (q *Quota) growth(it Item) (need amount, replaced int64, err error) {
	value, done, err := q.DB.Get(TopicKey(q.Kind, it.Topic))
	if errors.Is(err, pebble.ErrNotFound) {
		return amount{1, it.Size}, 0, nil
	} else if err != nil {
		return need, 0, err
	}
	defer done.Close() //nolint:errcheck // cannot fail

	var old Item
	if _, used := q.Totals(); it.Status.content > 0 || (q.Bytes > 0 && used+it.Size > q.Bytes) {
		old, err = q.Describe(q.DB, value)
	}
	return amount{0, it.Size - old.Size}, q.sizeOf(value), err
}

func (q *Quota) sizeOf(value []byte) int64 {
	if q.StoredSize == nil {
		return int64(len(value))
	}
	return q.StoredSize(value)
}

// refuse returns the error for a full scope, whose limit has the given key.
func (q *Quota) refuse(name, key, format string, args ...any) error {
	usage, _ := q.usageOf(name) // without it, the error only lacks the largest holder
	return holderOf(usage, key).Attach(fmt.Errorf("%s (%s): %w", fmt.Sprintf(format, args...), key, store.ErrQuota))
}

func holderOf(usage *fair.Usage, key string) fair.Holder {
	h := usage.Largest(resource)
	h.Remedy = "raise " + key + ", or clear retained messages (rocketmqtt retained clear FILTER)"
	return h
}

// admitShare checks that the user may take what a new topic needs. used includes that.
func (q *Quota) admitShare(it Item, need, used amount) (err error) {
	var topics, bytes *fair.Usage
	if used.topics > q.Topics/2 {
		topics, err = q.usageOf(topic.First(it.Topic))
	}
	if err == nil && used.bytes > q.Bytes/2 {
		bytes, err = q.usageOf(allBytes)
	}
	if err != nil {
		return err
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	q.expireLocked()
	room := q.leastRoom()
	if topics != nil {
		room.topics, err = checkShare(topics, it.User, need.topics, q.Topics, "maxRetainedTopicNum")
	}
	if err == nil && bytes != nil {
		room.bytes, err = checkShare(bytes, it.User, need.bytes, q.Bytes, "maxRetainedBytes")
	}
	if err == nil {
		q.reserveLocked(it, need, room)
	}
	return err
}

func checkShare(usage *fair.Usage, user string, n, limit int64, key string) (room int64, err error) {
	free := limit - usage.Total()
	if err := usage.Check(user, n, free); err != nil {
		return 0, holderOf(usage, key).Attach(fmt.Errorf("%w (%s): %w", err, key, store.ErrQuota))
	}
	return fair.Room(usage.Held(user), free), nil
}
