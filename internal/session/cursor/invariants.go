package cursor

import (
	"github.com/rocketmqtt/rocketmqtt/internal/base/invariant"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The checks in this file run only in tests; see package invariant.

// CheckInvariants panics if a queue has several cursors, of which only the first would ever move.
// It also panics if a live cursor has no offset, because Positions would never report its progress.
func (l List) CheckInvariants() {
	for i := range l {
		c := &l[i]
		if l.Find(c.Queue) != c {
			invariant.Violated("queue %d has several cursors", c.Queue)
		}
		if c.Live && c.Since != 0 {
			invariant.Violated("the live cursor %+v has no offset", *c)
		}
	}
}

// checkBegin is called before the cursors move to the start of a page. No cursor may skip unread
// messages. The records of each queue must be in order and precede Page.Next, or the cursor would
// go back and repeat them.
func (l List) checkBegin(p *Page) {
	for _, from := range p.From {
		if c := l.Find(from.Queue); c != nil && !c.Live && c.Since == 0 && c.Next < from.Offset {
			invariant.Violated("a page from offset %d skips messages of the cursor %+v", from.Offset, *c)
		}
	}

	for i, end := range p.Next {
		next := p.From[i].Offset
		for j := range p.Records {
			at := p.Records[j].Position
			if at.Queue != end.Queue {
				continue
			}
			if at.Offset < next || at.Offset >= end.Offset {
				invariant.Violated("a page has the record %v where an offset in [%d, %d) is due", at, next, end.Offset)
			}
			next = at.Offset + 1
		}
	}
}

// checkJoin is called before the cursor of a queue becomes live. The router delivers only new
// messages, so the reader must have handled all those before the end of its last page.
func (l List) checkJoin(end store.Position) {
	if c := l.Find(end.Queue); c != nil && (c.Since != 0 || c.Next < end.Offset) {
		invariant.Violated("the cursor %+v becomes live before it has reached offset %d", *c, end.Offset)
	}
}
