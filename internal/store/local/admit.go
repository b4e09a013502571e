package local

import (
	"fmt"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// priority says how much of the disk a write may use. The way out of a full disk is that clients
// read their backlog or an operator deletes something, so those writes must always find room.
type priority uint8

const (
	// ordinary writes add data, and stop at the reserve: messages and, once those are refused, new
	// subscriptions.
	ordinary priority = iota
	// favored writes may use half of the reserve: new sessions, new members of groups, and the
	// publication of wills and delayed messages. Clients depend on them, but they add data.
	favored
	// draining writes may use all but lastBytes: they resume a session, start a QoS 2 delivery or
	// delete a retained message.
	draining
	// concluding writes are never refused. They record acknowledgments, progress and deletions, and
	// their callers have no way back. For example, a checkpoint that followed a refused Progress
	// change would move the session past messages that it has not received.
	concluding
)

// spaceState is shared between the writers that wait for disk space and the goroutine that frees
// it. Store.mu guards it.
type spaceState struct {
	needed    int64 // the most bytes that any waiting writer needs
	exhausted bool  // no space can be freed, so writes are refused instead of waiting
	rounds    int64 // the number of attempts after which no more space could or had to be freed

	// Favored writes stop when the spare space falls to favoredFloor. favoredBytes is how much of
	// their share the store itself has used since the floor was set.
	favoredFloor, favoredBytes int64
	// Draining leaves obsolete records at the end of the log. When they have brought the spare
	// space down to recheckAt, the next attempt is forced, and deletes them at any cost.
	recheckAt int64
	forced    bool

	holders []store.Backlog // the largest backlogs, as of the last attempt that freed nothing
	err     error           // caches the result of fullErrorLocked until the next attempt
}

// hasRoomLocked reports whether a write of n bytes may proceed now. If it returns neither true nor
// an error, it has waited with mu released, and the caller has to ask again. since is the value of
// spaceState.rounds before the first call.
func (s *Store) hasRoomLocked(p priority, n, since int64) (bool, error) {
	if !s.disk.lacks(n) {
		return true, nil
	}
	space, spare := &s.space, s.disk.spare()
	lasting := spare + s.disk.compactions.Written()
	if p > ordinary && lasting < space.recheckAt {
		space.forced = true
		s.trimSoon()
	}
	withinShare := lasting-n >= space.favoredFloor && spare-n >= lastBytes
	switch {
	case s.refuse != nil:
		return false, s.refuse
	// The attempt needs the remaining space, because it may have to copy a whole segment.
	case p > ordinary && space.forced && space.rounds == since && (!withinShare || spare-n < 2*s.opts.SegmentSize):
	case p > ordinary && withinShare:
		space.favoredBytes += n
		return true, nil
	case p < draining && !space.exhausted:
		space.needed = max(space.needed, n)
	case p < draining, p == draining && spare-n < lastBytes:
		return false, s.fullErrorLocked()
	default:
		return true, nil
	}
	s.trimSoon()
	s.waitForRoomLocked()
	return false, s.refuse
}

// awaitRoomLocked waits until both the pending batch and the disk have room for a record of n
// bytes, of which the view keeps the given number. It returns that batch, and releases mu while it
// waits.
func (s *Store) awaitRoomLocked(p priority, n, inView int) (*batch, error) {
	for since := s.space.rounds; ; {
		b, err := s.awaitBatchLocked(n)
		if err != nil {
			return nil, err
		}
		queued := int64(s.writing) + int64(b.size) + int64(n)
		cost := queued + int64(inView)
		if p == ordinary {
			cost += int64(inView) // for its compaction
		}
		if ok, err := s.hasRoomLocked(p, cost, since); err != nil {
			return nil, err
		} else if ok {
			s.disk.queued.Store(queued)
			if inView > 0 {
				b.viewBytes += int64(inView)
				s.disk.viewAccepted.Add(int64(inView))
			}
			if s.checkpoint.body != nil {
				s.addCheckpointLocked()
			}
			return b, nil
		}
	}
}

// awaitDiskSpace waits until the disk has space for n bytes of messages. It returns store.ErrFull
// if no space can be freed.
func (s *Store) awaitDiskSpace(n int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		if ok, err := s.hasRoomLocked(ordinary, n, 0); ok || err != nil {
			return err
		}
	}
}

// TakeSpace makes room for n bytes that the caller is about to write to the store's disk. It
// returns store.ErrFull if they do not fit above the reserve.
func (s *Store) TakeSpace(n int64) error {
	err := s.awaitDiskSpace(n)
	if err == nil {
		s.disk.recordWrite(n)
	}
	return err
}

// priorityOfMessage reads the view only if the disk is short of space, because the priority does
// not matter otherwise.
func (s *Store) priorityOfMessage(m *store.Message) priority {
	switch {
	case m.Will:
		return favored
	case !m.Retain || len(m.Payload) > 0:
		return ordinary
	}
	deletes := s.mayExist(func() (bool, error) {
		value, err := kv.Get(s.view.db, retainedKey(m.Topic))
		return value != nil, err
	})
	if deletes {
		return draining
	}
	return favored
}

func (s *Store) priorityOfChange(c *store.Change) priority {
	switch filter := c.Subscription.Filter; c.Kind {
	case store.Receive:
		return ordinary
	case store.Send2:
		return draining
	case store.Connect:
		if s.mayExist(func() (bool, error) { return view.HasSession(s.view.db, c.Client) }) {
			return draining
		}
		return favored
	case store.Subscribe: // most clients subscribe again after each CONNECT
		if filter == store.P2P || s.mayExist(func() (bool, error) { return view.HasSubscription(s.view.db, c.Client, filter) }) ||
			s.editsConsumer(c) {
			return draining
		}
		// A subscription that waited for space would hold up the checkpoint that frees it.
		if strings.HasPrefix(filter, "$share/") || !s.isFull() {
			return favored
		}
		return ordinary
	default:
		return concluding
	}
}

// editsConsumer reports whether a Subscribe change is part of an operator's change to a consumer,
// which may be the only reader that can empty the disk.
func (s *Store) editsConsumer(c *store.Change) bool {
	if sub := &c.Subscription; !store.KindOf(c.Client).IsConsumer() ||
		sub.Kind() == store.KindFact && sub.Filter != store.Fact(store.StaleFact).Filter &&
			sub.Filter != store.Fact(store.RolledBackFact).Filter {
		return false
	}
	return s.mayExist(func() (bool, error) {
		head, err := view.HeadOf(s.view.db, c.Client)
		return head != nil && head.Principal == store.ConsumerPrincipal, err
	})
}

// mayExist returns the result of a lookup in the view, or true if the disk has enough space.
func (s *Store) mayExist(lookUp func() (bool, error)) (found bool) {
	if !s.disk.lacks(0) {
		return true
	}
	s.opts.BeforeWait()
	err := s.withView(func() (err error) { found, err = lookUp(); return err })
	return found || err != nil
}

// isFull reports whether messages are being refused for lack of space.
func (s *Store) isFull() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isFullLocked()
}

func (s *Store) isFullLocked() bool { return s.space.exhausted && s.disk.lacks(0) }

// fullError is the error for a write that does not fit. Its text omits the cause, which may name
// clients, because /readyz shows it to anyone.
type fullError struct {
	text    string
	problem *health.Error
}

func (e *fullError) Error() string { return e.text }

// Unwrap returns the problem for operators.
func (e *fullError) Unwrap() error { return e.problem }

func (s *Store) fullErrorLocked() error {
	if s.space.err == nil {
		text := fmt.Sprintf("the disk is full: %d bytes are free on the disk of %s and %d are kept in reserve",
			max(s.disk.available(), 0), s.disk.dir, s.disk.reserve)
		cause, hint := s.explainFullLocked()
		problem := health.Problem{Name: "StoreFull", Link: "/storage", Text: text + "; " + cause, Hint: hint}
		s.space.err = &fullError{text + "; free space or lower the retention", &health.Error{Err: store.ErrFull, Problem: problem}}
	}
	return s.space.err
}

// explainFullLocked says what takes up the space, and what the operator can do.
func (s *Store) explainFullLocked() (cause, hint string) {
	var parts []string
	for _, b := range s.space.holders {
		parts = append(parts, fmt.Sprintf("%.100q (%d bytes in %d messages)", b.Recipient, b.Bytes, b.Messages))
	}
	_, delayed := s.CountDelayed()
	retained, backlog := s.view.retainedBytes.Load(), int64(0)
	if len(parts) > 0 {
		backlog = s.size()
		cause = "the largest backlogs belong to " + strings.Join(parts, ", ")
	}
	switch largest := max(backlog, delayed, retained); {
	case largest < s.disk.reserve/16:
		return "the store itself holds little", "remove other files from the disk, or lower diskReserve"
	case largest == backlog:
		return cause, "let the subscribers read their backlog, delete their sessions (see rocketmqtt sessions list), or free disk space"
	case largest == delayed:
		return fmt.Sprintf("delayed messages take %d bytes", delayed), "cancel delayed messages, or free disk space"
	}
	return fmt.Sprintf("retained messages take %d bytes", retained), "delete retained messages, or free disk space"
}

// logDiskLevel logs when the store starts to refuse messages, and when it accepts them again.
func (s *Store) logDiskLevel() {
	s.mu.Lock()
	full, cause, hint := s.isFullLocked(), "", ""
	if full && !s.trimmer.loggedFull {
		cause, hint = s.explainFullLocked()
	}
	s.mu.Unlock()
	switch {
	case full == s.trimmer.loggedFull:
	case full:
		s.log.Warn("the disk is nearly full; refusing publishes",
			"free", s.disk.free.Load(), "reserve", s.disk.reserve, "log_bytes", s.size(), "dir", s.opts.Dir, "why", cause, "hint", hint)
	default:
		s.log.Info("disk space is available again; accepting publishes", "free", s.disk.free.Load())
	}
	s.trimmer.loggedFull = full
}
