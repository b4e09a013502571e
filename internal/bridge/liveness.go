package bridge

import (
	"net"
	"sync/atomic"
	"time"
)

const (
	// slowestLink is the rate, in bytes per second, at which data is assumed to move through
	// buffers that the bridge cannot see, such as those of a proxy or a modem.
	slowestLink = 4 << 10
	// minTransfer is the number of bytes above which a transfer is large enough to show progress.
	minTransfer = 2 << 10
)

// meter counts the bytes of a QUIC stream, or of a TCP connection below TLS and WebSocket.
type meter struct {
	net.Conn
	read, written atomic.Int64
}

// Read implements io.Reader.
func (m *meter) Read(b []byte) (int, error) {
	n, err := m.Conn.Read(b)
	m.read.Add(int64(n))
	return n, err
}

// Write implements io.Writer. It writes in pieces, so that a slow write shows progress.
func (m *meter) Write(b []byte) (total int, err error) {
	for total < len(b) && err == nil {
		var n int
		n, err = m.Conn.Write(b[total:min(total+batchBytes, len(b))])
		m.written.Add(int64(n))
		total += n
	}
	return total, err
}

// liveness tells a slow link from a dead one.
type liveness struct {
	read, delivered int64 // the meter's counts at the last tick
	moved           int64 // the bytes delivered since anything was read
	lastSign        time.Time
}

// observe is called once per tick. awaited is the number of bytes that have to reach the remote
// broker before it has a reason to respond. It reports whether large transfers are making progress.
func (l *liveness) observe(c *remote, awaited int64, now time.Time) (reading, writing bool) {
	read, delivered := c.meter.read.Load(), c.meter.written.Load()-int64(countUnsent(c.meter.Conn))
	const maxControlBytes = 128 // more than a PINGREQ or PINGRESP in TLS and WebSocket
	// A proxy whose other side is dead may accept any amount, so only the awaited bytes count. The
	// margin covers TLS and WebSocket headers.
	writing = delivered-l.delivered > maxControlBytes && awaited >= minTransfer && l.moved < awaited+awaited/8
	reading = read-l.read > maxControlBytes
	l.moved += delivered - l.delivered
	if read > l.read || c.blocked.Load() {
		l.moved, l.lastSign = 0, now
	} else if writing {
		l.lastSign = now
	}
	l.read, l.delivered = read, delivered
	return reading, writing
}

// checkLiveness ends the connection if the remote broker has been silent for longer than the link
// can explain.
func (r *relay) checkLiveness() {
	c := r.link.remote
	// Only a ping is certain to get a response. A message may have QoS 0, or be ignored.
	awaited := c.offset()
	if len(c.pings) > 0 {
		awaited = c.pings[0].end
	}
	awaited = max(awaited-c.arrived, 0)
	reading, writing := c.liveness.observe(c, awaited, r.now)
	if reading {
		r.active = r.now
	}
	if first := r.outbox.firstAwaited(); writing && first != nil && first.strikes == 0 {
		r.noteProgress()
	}
	transfer := time.Duration(awaited/slowestLink) * time.Second << r.slowness
	if r.now.Sub(c.liveness.lastSign) > c.timeout+transfer {
		const maxSlowness = 4
		if transfer > c.timeout { // the link may be slower still, so allow more time
			r.slowness = min(r.slowness+1, maxSlowness)
		}
		r.lose(errSilent, false)
	}
}
