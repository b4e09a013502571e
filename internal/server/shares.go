package server

import (
	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
)

// The server enforces the connection limits before it knows a user. It describes them as pools,
// which the sessions divide among the users.

func (s *Server) initPools() {
	s.allConns = limit.Pool{Limit: s.opts.MaxConn, Key: "maxConn"}
	if s.files < s.opts.MaxConn { // connections from Dial belong to no pool
		s.allConns.Limit, s.allConns.Key = s.files, "LimitNOFILE"
	}
	s.quicConns = limit.Pool{Limit: s.opts.MaxQUIC, Key: "memoryLimit", Parent: &s.allConns}
}

// poolFor returns the narrowest connection limit that applies to a new listener.
func (s *Server) poolFor(o *Listener) *limit.Pool {
	wider := &s.allConns
	if o.Kind == QUIC {
		wider = &s.quicConns
	}
	if o.MaxConn == 0 {
		return wider
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.listeners {
		if l.name == o.name() { // another address of the same listener
			return l.pool
		}
	}
	return &limit.Pool{Limit: o.MaxConn, Key: "listener." + o.name() + ".maxConn", Parent: wider}
}

// LargestUser returns the user that has the most connections.
func (s *Server) LargestUser() fair.Holder { return s.allConns.Largest() }

// Pool implements session.PooledConn.
func (c *conn) Pool() *limit.Pool { return c.l.pool }

// mayLinger reports whether a connection that has ended may wait for its peer to close it. It no
// longer counts against a user, so a device could otherwise fill the others' room with sockets that
// were refused.
func (s *Server) mayLinger(c *conn) bool {
	if !s.opts.Shares.IsOn() || c.overLimit {
		return true
	}
	isCrowded := func(open, most int) bool { return most > 0 && open > most*9/10 }

	s.mu.Lock()
	defer s.mu.Unlock()
	needsRoom := isCrowded(len(s.conns)-s.overLimit, s.connLimitLocked()) || isCrowded(s.byListener[c.l.name], c.l.maxConn) ||
		s.opts.Memory.Level() > memory.Normal
	return s.stopping || !needsRoom
}
