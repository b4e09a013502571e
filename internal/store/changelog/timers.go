package changelog

import (
	"cmp"
	"time"
)

// Timers control how long a node waits for other nodes. They affect only how quickly the cluster
// reacts to a failure, because the order of the log decides who owns a session regardless of their
// values. A zero value selects the default shown in brackets.
type Timers struct {
	// HeartbeatInterval is the time between this node's heartbeats [1 s].
	Beat time.Duration
	// FenceAfter is how long another node may be silent before this node fences it. Only time
	// during which this node can read its own heartbeats back is counted [6 s].
	FenceAfter time.Duration
	// HandoffTimeout is how long the previous owner of a session has to hand it off [1 s].
	Handover time.Duration
	// WillGrace is how long after a node's last heartbeat its clients may reconnect without their
	// wills being published [no grace].
	WillGrace time.Duration
}

// WithDefaults returns t with the defaults in place of zero values.
func (t Timers) WithDefaults() Timers {
	return Timers{
		Beat:       cmp.Or(t.Beat, time.Second),
		FenceAfter: cmp.Or(t.FenceAfter, 6*time.Second),
		Handover:   cmp.Or(t.Handover, time.Second),
		WillGrace:  t.WillGrace,
	}
}
