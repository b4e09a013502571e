//go:build rocketmq || long

package cluster

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// stream is the sequence of messages that one publisher sends to one topic at one QoS. Payloads
// have the form "name n", where n counts from 0. Its methods are safe for concurrent use.
type stream struct {
	topic, name string
	qos         byte
	retain      bool

	mu       sync.Mutex
	sent     []int // number of transmissions of each message
	acked    []bool
	numAcked int // number of acknowledged messages
	refused  int
	refusal  mqtt.ReasonCode // code of the last refusal
	// Messages below this number may be overtaken, because they may be on a broker that was down.
	orderedFrom int
}

// next allocates the sequence number of a new message.
func (s *stream) next() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sent, s.acked = append(s.sent, 1), append(s.acked, false)
	return len(s.sent) - 1
}

func (s *stream) sentAgain(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sent[n]++
}

func (s *stream) attempts(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sent[n]
}

// answered records the reason code with which the server accepted or refused message n.
func (s *stream) answered(n int, code mqtt.ReasonCode) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case code >= mqtt.UnspecifiedError:
		s.refused++
		s.refusal = code
	case !s.acked[n]:
		s.acked[n] = true
		s.numAcked++
	}
}

func (s *stream) count() (begun, acked, refused int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.sent), s.numAcked, s.refused
}

// setOutage marks the start or the end of a broker's outage. Messages that are first sent after its
// end must arrive in order.
func (s *stream) setOutage(ongoing bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ongoing {
		s.orderedFrom = math.MaxInt
	} else {
		s.orderedFrom = min(s.orderedFrom, len(s.sent))
	}
}

func (s *stream) isOrdered(n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return n >= s.orderedFrom
}

// isSuperseded reports whether a message after number n has been acknowledged.
func (s *stream) isSuperseded(n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(s.acked[n+1:], true)
}

// firstMissing returns the first acknowledged sequence number that is missing from the given map,
// or -1 if there is none.
func (s *stream) firstMissing(seen map[int]int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n, acked := range s.acked {
		if acked && seen[n] == 0 {
			return n
		}
	}
	return -1
}

func (s *stream) payload(n int) []byte { return fmt.Append(nil, s.name, " ", n) }

// parse splits a payload into its stream name and sequence number.
func parse(payload []byte) (name string, n int, err error) {
	name, number, ok := strings.Cut(string(payload), " ")
	if ok {
		n, err = strconv.Atoi(number)
	}
	if !ok || err != nil {
		return "", 0, fmt.Errorf("%.100q is not a valid stream payload", payload)
	}
	return name, n, nil
}
