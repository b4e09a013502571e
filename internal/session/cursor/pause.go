package cursor

import "time"

// Pause delays a read while the send window is nearly full. Reading one message costs as much as
// reading many, so it pays to wait briefly for more acknowledgments. The zero value is ready to
// use.
type Pause struct{ running, ended bool }

// pauseTime is the length of the pause. After it, the reader fills whatever room there is.
const pauseTime = 2 * time.Millisecond

// Ready reports whether to read now, given the number of free slots and the total size of the
// window. If it returns false, the callback is called when the pause is over.
func (p *Pause) Ready(free, window int, then func()) bool {
	if free >= min(64, (window+1)/2) || p.ended {
		p.ended = false
		return true
	}
	if !p.running {
		p.running = true
		time.AfterFunc(pauseTime, then)
	}
	return false
}

// End ends the pause. The callback that was passed to Ready must call it.
func (p *Pause) End() { p.running, p.ended = false, true }
