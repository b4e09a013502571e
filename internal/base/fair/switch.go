package fair

import "sync/atomic"

// Switch says whether the rule applies at the moment. A share protects nobody while there is only
// one user, and that can change while the broker runs. It is safe for concurrent use. The zero
// value and a nil Switch are off.
type Switch struct{ on atomic.Bool }

// On returns a new Switch that is on.
func On() *Switch {
	s := new(Switch)
	s.Set(true)
	return s
}

// Set turns the rule on or off.
func (s *Switch) Set(on bool) { s.on.Store(on) }

// IsOn reports whether each user is limited to its share.
func (s *Switch) IsOn() bool { return s != nil && s.on.Load() }
