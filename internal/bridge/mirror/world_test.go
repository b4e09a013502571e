//go:build !race

package mirror

import (
	"maps"
	"slices"
	"time"
)

var both = Topic{Name: "t", In: true, Out: true, TwoWay: true, Filters: 1}

// packet is a change on its way. Values are small numbers, and 0 is a deletion.
type packet struct {
	sum                            uint64
	isCopy, fromOutage             bool
	sent, resent, inFlight, replay bool
	afterAck                       bool // it follows the acknowledgment that is on its way
}

// world is a relay with one two-way topic, between two brokers.
type world struct {
	variant
	plain
	m       *Mirror
	out, in []packet // the local and the remote session
	log     []packet // all local changes
	backup  *world
	now     time.Time
}

type variant struct {
	qos2  bool // a resent change does not take effect again
	qos0  bool // the sessions queue nothing during an outage
	hides bool // the remote broker applies No Local to retained messages
}

// plain is the comparable part of a world.
type plain struct {
	here                 Local
	there                uint64
	isOurs               bool // the bridge has published there
	connected, inBacklog bool
	displaced            uint64 // the value plus one, or 0
	repeats              bool   // the values of a snapshot or a copy were delivered again
	expectation
}

func (w *world) clone() *world {
	c, m := *w, *w.m
	m.topics, m.needs = maps.Clone(m.topics), maps.Clone(m.needs)
	c.m, c.out, c.in, c.log = &m, slices.Clone(w.out), slices.Clone(w.in), slices.Clip(w.log)
	c.now = w.now.Add(time.Second)
	return &c
}

func (w *world) local() Local {
	here := w.here
	here.Busy = len(w.out) > 0
	here.Pending = slices.ContainsFunc(w.out, func(p packet) bool { return !p.isCopy || p.sent })
	return here
}

func (w *world) changeHere(sum uint64) {
	w.here = (Local{Sum: sum})
	if !w.qos0 {
		w.log = append(w.log, packet{sum: sum})
	}
	if w.qos0 && !w.connected {
		w.m.Mark(both.Name, Missed)
	} else {
		w.out = append(w.out, packet{sum: sum})
	}
}

func (w *world) changeThere(sum uint64) {
	w.there, w.isOurs = sum, false
	if w.connected || !w.qos0 {
		w.in = append(w.in, packet{sum: sum, afterAck: w.awaitsAck()})
	}
}

func (w *world) awaitsAck() bool { return w.connected && len(w.out) > 0 && w.out[0].inFlight }

func (w *world) passAck() {
	for i := range w.in {
		w.in[i].afterAck = false
	}
}

func (w *world) cut() {
	w.passAck()
	w.connected = false
	w.out = slices.DeleteFunc(w.out, func(p packet) bool {
		if w.qos0 && !p.isCopy {
			w.m.Mark(both.Name, Missed)
		}
		return (p.isCopy && !p.sent) || (w.qos0 && !p.isCopy)
	})
	if w.qos0 {
		w.in = nil
	}
}

// restart replaces the relay. It keeps only what is stored.
func (w *world) restart(how Start, stale bool) {
	w.allowRestart(stale)
	offline := !w.connected || how == Stopped
	w.cut()
	w.m, w.displaced = Load(w.m.Save(offline), how), 0
	w.m.Limits = (Limits{Topics: 10, Needs: 10})
	if stale {
		w.m.Distrust(Stale)
	}
	w.out = slices.DeleteFunc(w.out, func(p packet) bool { return p.isCopy || !w.m.Repeat(both, p.sum, w.here, p.replay) })
}

// replaceBacklog is a rewind or a discard.
func (w *world) replaceBacklog(with []packet) {
	if slices.ContainsFunc(w.out, func(p packet) bool { return !p.isCopy }) {
		w.m.Mark(both.Name, Missed)
	}
	w.replay(with)
	w.restart(Stopped, true)
}

func (w *world) replay(all []packet) {
	w.out = slices.Clone(all)
	for i := range w.out {
		w.out[i].replay = true
	}
}

func (w *world) restore() {
	old := w.backup.clone()
	w.here, w.m, w.log, w.connected, w.backup = old.here, old.m, old.log, old.connected, nil
	w.replay(old.out)
	w.restart(RolledBack, true)
}

// The remaining methods are the steps of the relay. Each returns false if it is not possible now.

func (w *world) connect() bool {
	if w.connected {
		return false
	}
	w.connected, w.inBacklog = true, true
	for i := range w.out {
		w.out[i].fromOutage, w.out[i].inFlight = true, false
	}
	w.m.Connect(Resumed)
	return true
}

func (w *world) send() bool {
	if !w.connected || len(w.out) == 0 || w.out[0].inFlight || w.m.Phase() == Snapshot {
		return false
	}
	p := &w.out[0]
	if w.m.MayCross(both.Name) && !w.m.Cross(both.Name, p.sum, w.here) {
		w.out = w.out[1:]
		return true
	}
	w.repeats = w.repeats || (p.isCopy && !p.sent && p.sum == w.there && p.sum != 0)
	p.resent = p.sent && w.qos2 && !p.isCopy
	if !p.resent {
		w.there, w.isOurs = p.sum, true
	}
	p.sent, p.inFlight = true, true
	return true
}

// acknowledge may overtake the messages that the remote session has queued.
func (w *world) acknowledge() bool {
	if !w.awaitsAck() {
		return false
	}
	p := w.out[0]
	w.passAck()
	w.out, w.displaced = w.out[1:], 0
	w.m.Accept(both, Change{p.sum, p.isCopy, p.resent, p.sum == w.here.Sum, w.inBacklog && (p.isCopy || p.fromOutage)}, w.now)
	return true
}

func (w *world) receive() bool {
	if !w.connected || len(w.in) == 0 || w.in[0].afterAck {
		return false
	}
	p, here := w.in[0], w.local()
	in := Message{Sum: p.sum, QoS0: w.qos0}
	w.in = w.in[1:]
	if !w.m.NeedsValue(in) {
		here = Local{Pending: here.Pending, Busy: here.Busy}
	}
	action := w.m.Receive(both, in, here)
	w.repeats = w.repeats || (action != Ignore && p.isCopy && p.sum == w.here.Sum)
	// The deletion may have preceded a value that no snapshot shows.
	w.mayDiffer = w.mayDiffer || (action == Retain && p.sum == 0 && w.there != 0 && !w.shows())
	if action == Displace && !w.here.Incoming {
		w.displaced = w.here.Sum + 1
	}
	if action == Retain || action == Displace {
		w.here = Local{Sum: p.sum, Incoming: p.sum != 0}
	}
	return true
}

func (w *world) calm() bool {
	if !w.connected || len(w.in) > 0 || (!w.inBacklog && !w.m.AwaitsCalm()) {
		return false
	}
	w.inBacklog = false
	w.m.Calm(w.now)
	return true
}

func (w *world) compareNeeds() bool {
	return w.connected && w.m.Need(both.Name) != 0 && (w.execute(w.m.Compare(both, w.local(), false)) || w.m.Need(both.Name) == 0)
}

func (w *world) shows() bool { return w.there != 0 && (!w.hides || !w.isOurs) }

func (w *world) nextPhase() bool {
	if !w.connected || len(w.in) > 0 || w.inBacklog || (w.awaitsAck() && w.m.Phase() != Draining) {
		return false
	}
	switch w.m.Phase() {
	case Draining:
		w.m.Subscribe(true)
		if w.shows() {
			w.in = append(w.in, packet{sum: w.there, isCopy: true, afterAck: w.awaitsAck()})
		}
	case Snapshot:
		w.m.EndSnapshot()
	case Comparing:
		if slices.ContainsFunc(w.out, func(p packet) bool { return p.isCopy }) {
			return false
		}
		w.m.BeginScan()
		if !w.m.Differs(both, w.here) || !w.execute(w.m.Compare(both, w.local(), true)) {
			w.m.EndScan()
		}
	default:
		return false
	}
	return true
}

// execute reports whether the action has queued a copy.
func (w *world) execute(action Action) bool {
	switch action {
	case Probe:
		return !w.shows() && w.execute(w.m.Absent(both, w.local()))
	case Clear:
		w.here = Local{}
	case Restore:
		if w.displaced == 0 {
			return w.execute(Adopt)
		}
		w.here, w.displaced = Local{Sum: w.displaced - 1}, 0
	case Adopt:
		w.here.Incoming = false
		w.m.Adopted(both.Name)
		return w.execute(Copy)
	case Copy:
		w.out = append(w.out, packet{sum: w.here.Sum, isCopy: true})
	}
	return action == Copy
}
