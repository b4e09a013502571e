package session

import (
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// While a client gets a run of messages or acknowledgments, its small packets are encoded into one
// buffer, and then queued and counted together. Anything else flushes the buffer first, so the
// packets stay in order.

const (
	// minOutputRun is the length from which a run is worth a buffer.
	minOutputRun = 4
	// maxBatchedPayload is the size above which the second copy costs more than the batch saves.
	maxBatchedPayload = 512
	// maxOutputBatch limits how many bytes Conn.Full does not know about yet.
	maxOutputBatch = 4 << 10
)

// BatchConn is a Conn that takes several packets at once.
type BatchConn interface {
	// SendBatch queues n complete packets, of which either all or none are PUBLISH packets. It
	// copies b.
	SendBatch(b []byte, n int, publish bool)
}

// outputBatch holds encoded packets of one type and QoS. link.mu guards it.
type outputBatch struct {
	conn BatchConn
	buf  []byte

	kind             mqtt.Type
	qos              byte
	packets, payload int
}

var outputBatches = sync.Pool{New: func() any { return new(outputBatch) }}

// beginOutputLocked starts a run of about n packets. The caller must call endOutputLocked before it
// unlocks.
func (l *link) beginOutputLocked(n int) {
	if n < minOutputRun {
		return
	}
	if conn, ok := l.conn.(BatchConn); ok {
		l.output = outputBatches.Get().(*outputBatch)
		l.output.conn = conn
	}
}

func (l *link) endOutputLocked() {
	if b := l.output; b != nil {
		l.flushOutputLocked()
		l.output, b.conn = nil, nil
		outputBatches.Put(b)
	}
}

// joinOutputLocked counts a packet, and returns the batch to whose buffer the caller must append
// it. It returns nil if the caller has to count and send the packet itself.
func (l *link) joinOutputLocked(kind mqtt.Type, qos byte, payload int) *outputBatch {
	b := l.output
	if b == nil {
		return nil
	}
	if b.kind != kind || b.qos != qos || len(b.buf) >= maxOutputBatch || payload > maxBatchedPayload {
		l.flushOutputLocked()
		if payload > maxBatchedPayload {
			return nil
		}
		b.kind, b.qos = kind, qos
	}
	b.packets, b.payload = b.packets+1, b.payload+payload
	return b
}

func (l *link) flushOutputLocked() {
	b := l.output
	if b == nil || b.packets == 0 {
		return
	}
	if b.kind == mqtt.PUBLISH {
		l.env.stats.Out.publish(b.qos, b.packets, b.payload)
	} else {
		l.env.stats.Out.ack(b.kind, b.packets)
	}
	b.conn.SendBatch(b.buf, b.packets, b.kind == mqtt.PUBLISH)
	b.buf, b.packets, b.payload = b.buf[:0], 0, 0
	if cap(b.buf) > 4*maxOutputBatch { // after large properties
		b.buf = nil
	}
}
