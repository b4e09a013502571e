package server

import "sync/atomic"

// Stats is a snapshot of the server's statistics. Counters start at zero in New.
type Stats struct {
	Open     int // gauge: open connections, including those that are being refused
	Limit    int // Options.MaxConn, or less if the open file limit is too low
	Accepted uint64
	Refused  uint64 // connections over the limit, whether or not they got a CONNACK

	BytesIn    uint64 // MQTT bytes, excluding TLS and WebSocket framing
	BytesOut   uint64
	PacketsIn  uint64
	PacketsOut uint64
	// Queued is a gauge of the memory for queued output, in bytes. A shared payload counts once.
	Queued  int64
	Partial int64 // gauge: bytes of memory in input buffers

	Dropped    uint64 // packets dropped because their connection was closing
	Slow       uint64 // connections closed because the client was not reading
	Timeouts   uint64 // connections closed by the connect, packet or keep-alive timeout
	Handshakes uint64 // failed TLS and WebSocket handshakes
	AcceptErrs uint64 // accept errors, such as running out of file descriptors
}

type counters struct {
	accepted, refused, bytesIn, bytesOut, packetsIn, packetsOut, dropped, slow, timeouts, handshakes, acceptErrs atomic.Uint64
}

// Stats returns the current statistics.
func (s *Server) Stats() Stats {
	s.mu.Lock()
	open, maxConns := len(s.conns), s.connLimitLocked()
	s.mu.Unlock()
	n := &s.stats
	return Stats{
		Open:       open,
		Limit:      maxConns,
		Accepted:   n.accepted.Load(),
		Refused:    n.refused.Load(),
		BytesIn:    n.bytesIn.Load(),
		BytesOut:   n.bytesOut.Load(),
		PacketsIn:  n.packetsIn.Load(),
		PacketsOut: n.packetsOut.Load(),
		Queued:     s.outPool.held.Load(),
		Partial:    s.inPool.held.Load(),
		Dropped:    n.dropped.Load(),
		Slow:       n.slow.Load(),
		Timeouts:   n.timeouts.Load(),
		Handshakes: n.handshakes.Load(),
		AcceptErrs: n.acceptErrs.Load(),
	}
}
