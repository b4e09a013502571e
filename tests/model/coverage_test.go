package model

import (
	"slices"
	"strings"
)

// coverage records which steps a world has really performed.
type coverage struct {
	performed []performance
	ongoing   []step // the steps that began the current faults
	met       []step // the faults during which the current step began
	skipped   bool   // the current step could not be performed
}

// A performance is a step, and the faults during which it began.
type performance struct {
	step   step
	faults []step
}

// skip must be called by a step that does nothing in the current state.
func (w *world) skip(why string) {
	w.tracef("skipped, because %s", why)
	w.skipped = true
}

// observe performs a step, and records it unless it was skipped.
func (c *coverage) observe(s step, perform func(step)) {
	c.met, c.skipped = slices.Clone(c.ongoing), false
	perform(s)
	if c.skipped {
		return
	}
	c.performed = append(c.performed, performance{s, c.met})
	if s.beginsFault() {
		c.ongoing = append(c.ongoing, s)
	} else if s.verb() == "repair" {
		c.ongoing = nil
	}
}

// noteRepair records that the faults of a broker have ended.
func (w *world) noteRepair(b *broker) {
	w.ongoing = where(w.ongoing, func(s step) bool { return s.verb() == "break-link" || s.verb() == "break-webhook" || w.broker(s) != b })
}

func (s step) beginsFault() bool { return s.verb() == "fill" || strings.HasPrefix(s.verb(), "break-") }
