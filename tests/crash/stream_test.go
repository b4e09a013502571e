package crash

import (
	"bytes"
	"fmt"
	"sync"
)

// stream is the sequence of messages, numbered from 0, that one publisher sends to one topic at one
// QoS. The publisher retransmits each message in order until it is acknowledged. A session that
// subscribed before the stream began must therefore receive every message, in order.
type stream struct {
	index     int
	publisher string
	topic     string
	qos       byte

	mu          sync.Mutex
	sent        int64         // all lower numbers have been sent at least once
	acked       int64         // number of acknowledged messages
	retransmits map[int64]int // number of retransmissions, by sequence number
}

// message identifies one message of a stream.
type message struct {
	*stream
	n int64
}

func (m message) String() string {
	if m.stream == nil {
		return "-"
	}
	return fmt.Sprintf("%s %s QoS %d #%d", m.publisher, m.topic, m.qos, m.n)
}

// next allocates the next message, which counts as sent from then on.
func (s *stream) next() message {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sent++
	return message{s, s.sent - 1}
}

func (s *stream) total() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sent
}

func (s *stream) acknowledged() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.acked++
}

// sentAgain records a retransmission.
func (m message) sentAgain() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.retransmits == nil {
		m.retransmits = map[int64]int{}
	}
	m.retransmits[m.n]++
}

// attempts returns how many times the publisher has sent the message.
func (m message) attempts() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return 1 + m.retransmits[m.n]
}

func (s *stream) state() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return fmt.Sprintf("%d sent, %d acknowledged, %d retransmitted", s.sent, s.acked, len(s.retransmits))
}

const (
	largeEvery = 64 // one in this many messages has a payload of size largeBytes
	largeBytes = 4 << 10
	smallBytes = 64
)

// payload returns a payload that identifies the message, padded to a size that depends on its
// number.
func (m message) payload() []byte {
	size := smallBytes
	if m.n%largeEvery == largeEvery-1 {
		size = largeBytes
	}
	b := fmt.Appendf(make([]byte, 0, size), "%d %d ", m.index, m.n)
	return append(b, bytes.Repeat([]byte{'.'}, size-len(b))...)
}

// parse identifies the message with the given topic and payload, and checks that it arrived intact.
func (tr *trial) parse(topic, payload []byte) (message, error) {
	var index int
	var n int64
	if _, err := fmt.Sscanf(string(payload), "%d %d ", &index, &n); err != nil || index < 0 || index >= len(tr.streams) {
		return message{}, fmt.Errorf("received a payload that was never sent: %.80q on %q", payload, topic)
	}
	m := message{tr.streams[index], n}
	if string(topic) != m.topic || !bytes.Equal(payload, m.payload()) || n >= m.total() {
		return message{}, fmt.Errorf("received a message that was never sent: %.80q, %d bytes, on %q", payload, len(payload), topic)
	}
	return m, nil
}
