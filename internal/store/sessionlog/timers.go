package sessionlog

import (
	"cmp"
	"time"
)

// Timers control how long a node waits for other nodes. They affect only how quickly the cluster
// reacts to a failure, because the order of the log decides who owns a session regardless of their
// values. A zero value selects the default shown in brackets.
type Timers struct {
	// HeartbeatInterval is the time between this node's heartbeats [1 s].
	HeartbeatInterval time.Duration
	// FenceAfter is how long another node may be silent before this node fences it. Only time
	// during which this node can read its own heartbeats back is counted [6 s].
	FenceAfter time.Duration
	// HandoffTimeout is how long the previous owner of a session has to hand it off [1 s].
	HandoffTimeout time.Duration
	// WillGrace is how long a dead node's clients have to reconnect before their wills are
	// published, counted from the node's last heartbeat [no grace].
	WillGrace time.Duration
}

// WithDefaults returns t with the defaults in place of zero values.
func (t Timers) WithDefaults() Timers {
	return Timers{
		HeartbeatInterval: cmp.Or(t.HeartbeatInterval, time.Second),
		FenceAfter:        cmp.Or(t.FenceAfter, 6*time.Second),
		HandoffTimeout:    cmp.Or(t.HandoffTimeout, time.Second),
		WillGrace:         t.WillGrace,
	}
}
