package store

import "time"

// RunBits is the number of low bits that all IDs of one run of a node have in common. A node gets a
// new ID whenever it returns from being fenced, and these bits show that it is still the same node.
// The IDs of version 0.5 are unrelated to each other.
const RunBits = 40

// RunOf returns the part of a node's ID that changes only at a restart.
func RunOf(id uint64) uint64 { return id & (1<<RunBits - 1) }

// NodeFate says whether a node's ID has been fenced, and by whom.
type NodeFate byte

// The values of NodeFate.
const (
	NodeAlive NodeFate = iota
	NodeLeft           // it fenced itself, because it shut down or is impaired
	NodeDead           // another node fenced it, because its heartbeats timed out
)

// NodeRecord is what the session log says about one ID of another node.
type NodeRecord struct {
	ID     uint64
	Fate   NodeFate
	Seen   time.Time // when this node last read one of its heartbeats
	Fenced time.Time // when this node read its fence; zero if it did not, and assumes NodeLeft

	Version    Version
	HasVersion bool // false until one of its heartbeats has been read

	// TimedOut is when this node last read, in any queue, that the same run was declared dead. A
	// node can time out in one queue and stay alive in the others.
	TimedOut time.Time
}

// Supports reports whether the node has the feature. A node whose version is not known yet is
// assumed to have it.
func (r NodeRecord) Supports(f Feature) bool { return !r.HasVersion || r.Version.Supports(f) }

// Impairment is the reason why a node leaves its work to the others.
type Impairment byte

// The values of Impairment.
const (
	NotImpaired Impairment = iota
	LostBroker             // it cannot use a RocketMQ broker that other nodes can
	WrongClock             // its clock differs from the clocks of the brokers and the other nodes
)
