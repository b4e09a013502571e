package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// begun2 reports whether the QoS 2 delivery of the record at p began already, see store.Session.Sent2.
func (out *sender) begun2(p store.Position) bool {
	for _, at := range out.sent2 {
		if at.Queue == p.Queue {
			return p.Offset <= at.Offset
		}
	}
	return false
}

// beginAll records the QoS 2 messages that wait for it; each is sent when its record is durable. It reports whether the session goes on.
func (out *sender) beginAll() bool {
	for {
		more, alive := out.beginNext()
		if !more {
			return alive
		}
	}
}

func (out *sender) beginNext() (more, alive bool) {
	out.order.Lock()
	defer out.order.Unlock()
	out.mu.Lock()
	if out.hasEnded() || len(out.records) == 0 {
		ended := out.hasEnded()
		out.mu.Unlock()
		return false, !ended
	}
	b := out.records[0]
	out.records[0] = beginning{}
	out.records = out.records[1:]
	e := out.window.Get(b.id)
	if e == nil { // acknowledged before it was sent
		out.noteSent2Locked(b.rec.Topic, &b.delivery)
		out.mu.Unlock()
		return true, true
	}
	e.Recorded = true
	out.begins++
	ch := store.Change{Kind: store.Send2, Client: out.id, Inflight: []store.Inflight{e.Inflight}}
	out.mu.Unlock()
	out.env.opts.Store.Change(&ch, &recorded2{out, b}, 0)
	return true, true
}

// recorded2 sends a QoS 2 message whose beginning is durable.
type recorded2 struct {
	out *sender
	b   beginning
}

// Appended implements store.Completion.
func (r *recorded2) Appended(_ uint64, _ store.Position, err error) {
	out := r.out
	out.mu.Lock()
	defer out.mu.Unlock()
	out.noteBeginStoredLocked()
	e := out.window.Get(r.b.id)
	if e != nil && err != nil {
		e.Recorded = false // it has not begun: whoever goes on with the session is to read it
	}
	if !out.continuesAfterLocked(err) {
		return
	}
	out.writeBegunLocked(&r.b)
	out.releasePayloadsLocked()
}

// noteBeginStoredLocked notes that the store has answered the beginning of a QoS 2 delivery.
func (out *sender) noteBeginStoredLocked() {
	if out.begins--; out.begins == 0 && out.begun != nil {
		close(out.begun)
		out.begun = nil
	}
}

// awaitBegins waits until the store has answered all that was to begin, after which nothing more begins: a store that several processes share may refuse
// it, and then it must not count as begun in what is said of the end of the connection.
func (out *sender) awaitBegins() {
	out.mu.Lock()
	var begun chan struct{}
	if out.begins > 0 {
		begun = make(chan struct{})
		out.begun = begun
	}
	out.mu.Unlock()
	if begun != nil {
		<-begun
	}
}

// noteBegun2Locked notes, for rewindLocked, that a QoS 2 delivery of the record at p is begun.
func (out *sender) noteBegun2Locked(p store.Position) {
	for i := range out.first2 {
		if out.first2[i].Queue == p.Queue {
			out.first2[i].Offset = max(out.first2[i].Offset, p.Offset+1)
			return
		}
	}
	out.first2 = append(out.first2, store.Position{Queue: p.Queue, Offset: p.Offset + 1})
}

// beginning is a QoS 2 delivery that is about to be recorded.
type beginning struct {
	delivery
	id  uint16
	rec store.Record
	may *acl.Permissions // by which it was made
}
