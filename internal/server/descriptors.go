package server

import (
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
)

// reservedFDs returns the number of file descriptors that connections must leave free. A pair of
// loops has three, and each loop needs another for a moment whenever a socket is attached.
func (o *Options) reservedFDs() int { return o.ReservedFiles + o.MaxRefusing + 3*o.loops }

// fewConnections is the threshold for a startup warning, which is logged if the open file limit
// allows fewer connections than this.
const fewConnections = 1000

// fitFileLimit lowers Options.MaxConn to the number of connections that the open file limit allows.
func (s *Server) fitFileLimit(openFiles uint64) error {
	o := &s.opts
	s.files = int(min(openFiles, 1<<30)) - o.reservedFDs()
	if openFiles >= uint64(o.MaxConn+o.reservedFDs()) {
		return nil
	}
	room := int(openFiles) - o.reservedFDs()
	if room < 1 {
		return fmt.Errorf("server: the open file limit is %d, but at least %d is required: raise it (ulimit -n, or LimitNOFILE in systemd)",
			openFiles, o.reservedFDs()+1)
	}
	// The limit is logged whenever a connection is refused. If it is very low, it is also logged at
	// startup.
	s.fdLimited = true
	if room < fewConnections {
		s.log.Warn("low open file limit restricts the number of connections", "openFiles", openFiles,
			"connections", room, "hint", health.OpenFileLimitLow.Hint)
	}
	o.MaxConn = room
	return nil
}

// Problems returns the server's problems that need an operator's attention.
func (s *Server) Problems() []health.Problem {
	if !s.fdLimited || s.opts.MaxConn >= fewConnections {
		return nil
	}
	text := fmt.Sprintf("only %d clients can connect because the open file limit is low", s.opts.MaxConn)
	return []health.Problem{health.OpenFileLimitLow.New(text)}
}
