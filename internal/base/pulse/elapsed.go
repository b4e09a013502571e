package pulse

import "time"

// Elapsed returns the time between two results of time.Now, including any pause. The monotonic
// clock stops while the machine is suspended, and the wall clock can be set back, so it uses the
// clock that has advanced more. A wall clock that is set forward looks like a pause.
func Elapsed(from, to time.Time) time.Duration {
	return max(to.Sub(from), to.Round(0).Sub(from))
}
