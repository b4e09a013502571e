package server

import (
	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
)

// The server enforces the connection limits before it knows a user. It describes them as pools,
// which the sessions divide among the users.

func (s *Server) initPools() {
	s.allConns = limit.Pool{Limit: s.opts.MaxConn, Key: "maxConn"}
	if s.fdLimited {
		s.allConns.Key = "LimitNOFILE"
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
