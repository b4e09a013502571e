package crash

import (
	"fmt"
	"slices"
	"strings"
	"sync"
)

// ledger tracks which messages a subscriber or a shared subscription group has received, and which
// are still pending.
type ledger interface {
	// record records a delivery, excluding retransmissions that are recognized by their packet ID.
	// If once is set, a second delivery of the message is an error.
	record(m message, once, dup bool) error
	// missing describes the pending messages, or returns "" if there are none.
	missing() string
}

// sessionLedger is the ledger of one session, which must receive each stream in order from its
// first message.
type sessionLedger struct {
	wants      []*stream
	next       map[*stream]int64
	withoutDup map[message]int // number of repeated deliveries without DUP
	dups       int
}

func newSessionLedger(wants []*stream) *sessionLedger {
	return &sessionLedger{wants: wants, next: map[*stream]int64{}, withoutDup: map[message]int{}}
}

func (a *sessionLedger) record(m message, once, dup bool) error {
	next := a.next[m.stream]
	switch {
	case m.n == next:
		a.next[m.stream]++
		return nil
	case m.n > next:
		return fmt.Errorf("lost or out of order: received %s before #%d; %s", m, next, m.state())
	case once:
		return fmt.Errorf("delivered twice: %s", m)
	}
	a.dups++
	if dup {
		return nil
	}
	// The broker treats each retransmission by the publisher as a new message. Any other repeated
	// delivery must have DUP set [MQTT-3.3.1-1].
	a.withoutDup[m]++
	if sent := m.attempts(); a.withoutDup[m] >= sent {
		return fmt.Errorf("delivered %d times without DUP: %s; the publisher sent it %d times", a.withoutDup[m]+1, m, sent)
	}
	return nil
}

func (a *sessionLedger) missing() string {
	return missing(a.wants, func(s *stream) int64 { return a.next[s] })
}

func missing(wants []*stream, next func(*stream) int64) string {
	var b strings.Builder
	for _, s := range wants {
		if n := next(s); n < s.total() {
			fmt.Fprintf(&b, "; %s from #%d onward, %s", message{s, n}, n, s.state())
		}
	}
	return b.String()
}

// groupLedger is the ledger of a shared subscription group. Each message goes to one of the
// members, in no particular order.
type groupLedger struct {
	wants []*stream

	mu   sync.Mutex
	seen map[*stream]*numberSet
	dups int
}

func newGroupLedger(wants []*stream) *groupLedger {
	s := &groupLedger{wants: wants, seen: map[*stream]*numberSet{}}
	for _, st := range wants {
		s.seen[st] = &numberSet{above: map[int64]struct{}{}}
	}
	return s
}

func (s *groupLedger) record(m message, once, _ bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.seen[m.stream].add(m.n):
		return nil
	case once:
		return fmt.Errorf("delivered twice to the group: %s", m)
	}
	s.dups++
	return nil
}

func (s *groupLedger) missing() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return missing(s.wants, func(st *stream) int64 { return s.seen[st].below })
}

// numberSet is a set of sequence numbers. It contains every number that is less than the field
// below, plus the numbers in the field above.
type numberSet struct {
	below int64
	above map[int64]struct{}
}

// add adds n to the set and reports whether it was new.
func (s *numberSet) add(n int64) bool {
	if _, was := s.above[n]; was || n < s.below {
		return false
	}
	s.above[n] = struct{}{}
	for {
		if _, ok := s.above[s.below]; !ok {
			return true
		}
		delete(s.above, s.below)
		s.below++
	}
}

// matchingStreams returns the streams that satisfy the given predicate.
func matchingStreams(all []*stream, matches func(*stream) bool) []*stream {
	return slices.DeleteFunc(slices.Clone(all), func(s *stream) bool { return !matches(s) })
}
