package bridge

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// After a restore, for example, the remote session may hold packet IDs of QoS 2 messages that this
// broker has no record of. It would take new messages with those IDs for duplicates. A clean start
// would discard its backlog, so the relay sends a PUBREL for every ID instead, which takes 256 KB.
// Releasing each ID before its first use would leave the others to fill the remote broker's window.

const (
	// The batches double in size, so that the sweep also makes progress on a bad link. They stay
	// small, because messages queue behind them.
	minSweepBatch, maxSweepBatch = 16, 1024
	// sweepTimeout is the silence after which another broker is taken to ignore unknown IDs.
	sweepTimeout = 5 * time.Second
	// maxSweepWait is how long retained changes wait for the sweep on a slow link.
	maxSweepWait = 10 * time.Second
)

// sweep is the progress on one connection. It counts up, like the IDs of the local session.
type sweep struct {
	active   bool
	size     int // of the current batch
	awaited  int // PUBCOMP packets
	lastSign time.Time
}

// beginSweep is called for each connection. isFirst means that the bridge remembers no other.
func (r *relay) beginSweep(isFirst bool) {
	address := r.sessions.current.address
	switch {
	case r.unswept[address] == 0:
	case !r.link.remote.present && isFirst: // the bridge really is new
		clear(r.unswept)
	case !r.link.remote.present:
		delete(r.unswept, address)
	case r.link.remote.maxQoS == 2 && r.sendsQoS2():
		r.link.setup.sweep.active = true
		r.Log.Info("bridge is releasing the packet IDs of its remote session", "bridge", r.config.Name)
	}
}

func (r *relay) sendsQoS2() bool {
	return slices.ContainsFunc(r.out, func(one route) bool { return one.qos == 2 }) ||
		slices.ContainsFunc(r.outbox.queued, func(m *message) bool { return m.QoS == 2 })
}

// isSwept reports whether the sweep has passed a packet ID.
func (l *link) isSwept(id uint16) bool {
	return int(id) <= math.MaxUint16-l.state.unswept[l.state.sessions.current.address]
}

// waitsForSweep reports whether m has to wait. The unknown exchanges may leave room for only one
// more message.
func (l *link) waitsForSweep(m *message) bool {
	return (l.setup.sweep.active && m.QoS > 0 && (len(l.outbox.flight) > 0 || (!m.own && !l.isSwept(m.PacketID)))) ||
		(m.change != "" && l.sweepHoldsRetained())
}

// sweepHoldsRetained reports whether retained messages have to wait, because releasing an unknown
// exchange may still publish an old value.
func (l *link) sweepHoldsRetained() bool {
	return l.setup.sweep.active && l.now.Sub(l.setup.began) < maxSweepWait
}

// continueSweep sends the next batch once the last one has been answered. It may end the
// connection.
func (r *relay) continueSweep() {
	w := &r.link.setup.sweep
	if !w.active || (w.awaited > 0 && !r.link.hasAnswered(w.lastSign.Add(r.link.remote.extendTimeout(sweepTimeout)))) {
		return
	}
	if w.awaited > 0 && r.link.remote.isRocketmqtt {
		// It may still hold the IDs, so they are sent again.
		r.lose(errors.New("the remote broker does not confirm the release of packet IDs"), false)
		return
	}
	address := r.sessions.current.address
	left := r.unswept[address] - w.size
	if w.size > 0 {
		r.noteProgress()
		r.sessions.changed = true
	}
	r.unswept[address] = left
	if left == 0 {
		delete(r.unswept, address)
		w.active, r.saveNow = false, true
		return
	}
	*w = sweep{active: true, size: min(max(2*w.size, minSweepBatch), maxSweepBatch, left), lastSign: r.now}
	// Once another address has been swept, the open exchanges are known to be this bridge's own.
	isFirst := len(r.unswept) >= len(r.config.Addresses)
	for i := range w.size {
		id := uint16(math.MaxUint16 - left + 1 + i)
		if isFirst || (!r.sessions.isAt(id, exchangePublished) && !r.sessions.isAt(id, exchangeReceived)) {
			r.link.send(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: id})
			w.awaited++
		}
	}
}
