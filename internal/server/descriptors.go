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

// fitFileLimit computes how many sockets the open file limit allows.
func (s *Server) fitFileLimit(openFiles uint64) error {
	o := &s.opts
	s.files = int(min(openFiles, 1<<30)) - o.reservedFDs()
	if s.files < 1 {
		return fmt.Errorf("server: the open file limit is %d, but at least %d is required: raise it (ulimit -n, or LimitNOFILE in systemd)",
			openFiles, o.reservedFDs()+1)
	}
	// The limit is logged whenever a connection is refused. If it is very low, it is also logged at
	// startup.
	if s.hasFewFiles() {
		s.log.Warn("low open file limit restricts the number of connections", "openFiles", openFiles,
			"connections", s.files, "hint", health.OpenFileLimitLow.Hint)
	}
	return nil
}

func (s *Server) hasFewFiles() bool { return s.files < min(s.opts.MaxConn, fewConnections) }

// connLimitLocked returns the number of connections at which a socket is refused. Connections from
// Dial use no file, so each of them raises the limit, up to Options.MaxConn.
func (s *Server) connLimitLocked() int { return min(s.opts.MaxConn, s.files+s.dialed) }

// Problems returns the server's problems that need an operator's attention.
func (s *Server) Problems() []health.Problem {
	if !s.hasFewFiles() {
		return nil
	}
	text := fmt.Sprintf("only %d clients can connect because the open file limit is low", s.files)
	return []health.Problem{health.OpenFileLimitLow.New(text)}
}
