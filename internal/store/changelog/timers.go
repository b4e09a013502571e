package changelog

import (
	"cmp"
	"time"
)

// Timers set how long a node waits for other nodes. They affect only how fast the cluster reacts
// to a failure: the order of the log decides who owns a session, whatever the timers are. A zero
// value stands for the default in brackets.
type Timers struct {
	// Beat is the interval between two heartbeats of this node [1 s].
	Beat time.Duration
	// FenceAfter is how long another node may be silent before this node fences it. Only the time
	// in which this node reads its own heartbeats back counts [6 s].
	FenceAfter time.Duration
	// Handover is how long the previous owner of a session has to hand it off [1 s].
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
