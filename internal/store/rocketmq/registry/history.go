package registry

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

const (
	// MaxMoves is how often one queue can move. Every move stays in the layout.
	MaxMoves = 100
	// maxRetired limits the names in history.Retired. Further brokers cannot be retired.
	maxRetired = 1000
)

// Move says that a queue of a system log ends with a seal on one broker, and continues on another.
type Move struct {
	To string `json:"to"` // the name of the new broker
	// The broker offset, the store time in Unix milliseconds and the UNIQ_KEY of the seal.
	Offset int64  `json:"offset"`
	Time   int64  `json:"time"`
	Key    string `json:"key"`
	// Complete is true once the queue's whole state is stored after the seal.
	Complete bool `json:"complete,omitempty"`
}

func isMalformed(m Move) bool { return m.To == "" || m.Key == "" || m.Offset < 0 }

// beats decides between two seals of the same queue, which exist only if the old broker lost one.
func (m *Move) beats(other *Move) bool {
	if m.Complete != other.Complete {
		return m.Complete
	}
	return cmp.Or(cmp.Compare(m.Time, other.Time), cmp.Compare(m.Key, other.Key)) < 0
}

// history is what retirements have added to a layout. Nodes merge all versions that they read, in
// any order. A value is never modified.
type history struct {
	Moves map[uint16][]Move `json:"moves,omitempty"` // by index in layout.Queues, oldest first
	// Retired counts how often each broker was retired or has returned to service, so an odd number
	// means that it is retired. Only the layout of the session log has it.
	Retired map[string]int `json:"retired,omitempty"`
}

func (h history) isEmpty() bool { return len(h.Moves) == 0 && len(h.Retired) == 0 }

func (h history) equal(other history) bool {
	return maps.EqualFunc(h.Moves, other.Moves, slices.Equal) && maps.Equal(h.Retired, other.Retired)
}

func (h history) merge(other history) history {
	out := history{map[uint16][]Move{}, map[string]int{}}
	for _, from := range []history{h, other} {
		for q, moves := range from.Moves {
			if len(moves) <= MaxMoves && !slices.ContainsFunc(moves, isMalformed) {
				out.Moves[q] = mergeMoves(out.Moves[q], moves)
			}
		}
		for name, n := range from.Retired {
			if known, ok := out.Retired[name]; ok || len(out.Retired) < maxRetired {
				out.Retired[name] = max(known, n)
			}
		}
	}
	return out
}

func mergeMoves(a, b []Move) (merged []Move) {
	for ; len(a) > 0 && len(b) > 0 && a[0].Key == b[0].Key; a, b = a[1:], b[1:] {
		m := a[0]
		m.Complete = m.Complete || b[0].Complete
		merged = append(merged, m)
	}
	if len(a) == 0 || (len(b) > 0 && b[0].beats(&a[0])) {
		a = b
	}
	return append(merged, a...)
}

// FirstNeeded returns the number of moves up to the last complete one. No node needs the parts of
// the queue that those moves have left behind.
func FirstNeeded(moves []Move) int {
	for i, m := range slices.Backward(moves) {
		if m.Complete {
			return i + 1
		}
	}
	return 0
}

const movedInfix = "_MOVED_"

// Successor returns where queue q of a system log continues after its nth move, counting from 1. No
// RocketMQ queue is used twice, even if the log returns to an earlier broker.
func Successor(topic string, q, n int, broker string) cluster.QueueName {
	return cluster.QueueName{Topic: topic + movedInfix + strconv.Itoa(n), Broker: broker, ID: int32(q)}
}
