package cursor

import "time"

// Pause is for who reads into a window that is nearly full. A read costs as much for one message as for many, so the next one waits a moment for more
// acknowledgements. The zero value is ready.
type Pause struct{ running, ended bool }

// readPatience is that moment: a client that acknowledges nothing more gets what there is room for.
const readPatience = 2 * time.Millisecond

// Over reports whether it is time to read, with room for free messages of as many as may be under way. If not, then is called when it is.
func (p *Pause) Over(free, window int, then func()) bool {
	if free >= min(64, (window+1)/2) || p.ended {
		p.ended = false
		return true
	}
	if !p.running {
		p.running = true
		time.AfterFunc(readPatience, then)
	}
	return false
}

// End is for whoever was called.
func (p *Pause) End() { p.running, p.ended = false, true }
