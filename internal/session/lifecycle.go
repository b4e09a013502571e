package session

import "sync/atomic"

// phase is the state of a connection. It only advances in the order of the constants below, and
// only with link.mu held.
//
//	connecting ──CONNACK──▶ live ──throttled takeover──▶ flushing
//	    │                    ▲ │                            │
//	    └─▶ superseded ──────┘ ├──shutdown──▶ draining ◀────┤
//	                           └────────────▶ ended ◀───────┘
//
// Every phase can also move directly to ended.
type phase int32

const (
	// phaseConnecting lasts until CONNECT is answered.
	phaseConnecting phase = iota
	// phaseSuperseded means that a newer connection with the same client ID is waiting. This
	// connection still gets its CONNACK, and is disconnected right after it.
	phaseSuperseded
	// phaseLive means that packets flow in both directions.
	phaseLive
	// phaseFlushing means that a throttled client was taken over. The packets that it has already
	// sent are handled without the rate limit, for at most flushTime.
	phaseFlushing
	// phaseDraining means that the node is shutting down or being drained. Nothing is read or
	// delivered, but the client gets its DISCONNECT only after its session has been stored.
	phaseDraining
	// phaseEnded means that nothing more is sent.
	phaseEnded
)

// holding tracks the resources that a connection has acquired during CONNECT and that Client.Closed
// has to release. Each level includes the levels before it. Only the reader goroutine changes the
// level.
type holding int32

const (
	holdsNothing   holding = iota
	holdsClientID          // the connection is in Manager.clients
	holdsOwnership         // the store has made this node the owner of the client ID
	holdsWill              // the store has a session record, but only for the will
	holdsSession           // the store has a session that was resumed or outlives the connection
)

// lifecycle is the state machine of a connection. Any goroutine may read it without a lock.
type lifecycle struct {
	current, acquired atomic.Int32
}

func (l *lifecycle) phase() phase { return phase(l.current.Load()) }

func (l *lifecycle) setPhaseLocked(p phase) { l.current.Store(int32(p)) }

// isLive reports whether CONNACK was sent and the connection has not ended.
func (l *lifecycle) isLive() bool {
	p := l.phase()
	return p == phaseLive || p == phaseFlushing
}

// hasEnded reports whether deliveries and acknowledgments have stopped for good.
func (l *lifecycle) hasEnded() bool { return l.phase() >= phaseDraining }

func (l *lifecycle) holding() holding { return holding(l.acquired.Load()) }

func (l *lifecycle) acquire(h holding) { l.acquired.Store(int32(h)) }
