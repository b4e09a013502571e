package renewal

import (
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// ages tells which positions are old. It asks RocketMQ a few times per queue and round, so that a
// session whose positions are recent costs no request.
type ages struct {
	store.Log
	cutoff int64    // Unix milliseconds
	queues sync.Map // store.Queue -> *queueAge
}

type queueAge struct {
	once     slowOnce
	first    int64 // the offset of the oldest message
	oldBelow int64 // the offset of the first message after the cutoff

	mu          syncutil.SlowMutex
	beginsAfter int64 // the latest time, in Unix milliseconds, that is known to map to first
}

// slowOnce is like sync.OnceValue, for a function that makes requests.
type slowOnce struct {
	mu     syncutil.SlowMutex
	isDone bool
	err    error
}

func (o *slowOnce) do(f func() error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.isDone {
		o.isDone, o.err = true, f()
	}
	return o.err
}

func newAges(log store.Log, cutoff time.Time) *ages {
	return &ages{Log: log, cutoff: cutoff.UnixMilli()}
}

func (a *ages) of(q store.Queue) (*queueAge, error) {
	found, ok := a.queues.Load(q)
	if !ok {
		found, _ = a.queues.LoadOrStore(q, &queueAge{beginsAfter: 1})
	}
	age := found.(*queueAge)
	return age, age.once.do(func() (err error) {
		age.first, err = a.Log.At(q, 1)
		if err == nil {
			age.oldBelow, err = a.Log.At(q, a.cutoff)
		}
		return err
	})
}

// At implements store.Log. A session has only a time for a queue that is younger than its
// subscription, and a whole fleet may have subscribed before its first command was sent.
func (a *ages) At(q store.Queue, ms int64) (int64, error) {
	age, err := a.of(q)
	if err != nil {
		return 0, err
	}
	age.mu.Lock()
	defer age.mu.Unlock()
	if ms <= age.beginsAfter {
		return age.first, nil
	}
	offset, err := a.Log.At(q, ms)
	if err == nil && offset == age.first {
		age.beginsAfter = ms
	}
	return offset, err
}

// isOld reports whether the message at a position was stored before the cutoff.
func (a *ages) isOld(at store.Position) (bool, error) {
	age, err := a.of(at.Queue)
	return err == nil && at.Offset < age.oldBelow, err
}

// hasOld reports whether a session that resumes at the given cursors has an old position.
func (a *ages) hasOld(s *store.Session, from cursor.List) (bool, error) {
	var all []store.Position
	for _, c := range from {
		all = append(all, store.Position{Queue: c.Queue, Offset: c.Next})
	}
	if b, ok := s.Imported(); ok && b.From < b.To {
		all = append(all, store.Position{Queue: b.Queue, Offset: b.From})
	}
	for _, in := range s.Inflight {
		if !isAging(in) || !isOwnMessage(in) {
			continue
		}
		// If the message is gone, no renewal can move the entry.
		if age, err := a.of(in.At.Queue); err != nil || in.At.Offset >= age.first {
			all = append(all, in.At)
		}
	}

	for _, at := range all {
		if old, err := a.isOld(at); old || err != nil {
			return old, err
		}
	}
	return false, nil
}

// isOwnMessage reports whether an in-flight packet needs a message that a renewal can move. A group
// knows its messages by their positions.
func isOwnMessage(in store.Inflight) bool { return !in.Released && in.Group == "" }

// isAging reports whether RocketMQ's retention can take the message of an in-flight packet. A
// retained message is kept for as long as it is current.
func isAging(in store.Inflight) bool { return !in.Released && !in.Retained }

// isHeldForGroup reports whether an in-flight packet has a group's message. Once a QoS 2 delivery
// has started, only this member can get it.
func isHeldForGroup(in store.Inflight) bool { return isAging(in) && !isOwnMessage(in) }
