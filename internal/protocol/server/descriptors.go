package server

import "fmt"

// reserved descriptors are left to the rest of the process. Without one for its next file the store fails and the broker with it, so
// connections must never take the last: Pebble has up to 200 tables open, the log some files, and each listener one.
const reserved = 300

// fewConnections is what the limit of open files leaves room for when it is worth a line at the start.
const fewConnections = 1000

// fit lowers Options.MaxConn to what the limit of open files leaves.
func (s *Server) fit(openFiles uint64) error {
	o := &s.opts
	if openFiles >= uint64(o.MaxConn+o.Courtesy+reserved) {
		return nil
	}
	room := int(openFiles) - o.Courtesy - reserved
	if room < 1 {
		return fmt.Errorf("server: %d files may be open, and at least %d are needed: raise the limit (ulimit -n, LimitNOFILE of systemd)",
			openFiles, o.Courtesy+reserved+1)
	}
	s.fewFiles = true // said to whom it keeps out, and here when that is soon
	if room < fewConnections {
		s.log.Warn("few connections are possible: the limit of open files is low", "openFiles", openFiles, "connections", room, "hint", raiseOpenFiles)
	}
	o.MaxConn = room
	return nil
}

// Warnings says what about the server needs a look: the cause, and behind a semicolon what to do.
func (s *Server) Warnings() []string {
	if !s.fewFiles || s.opts.MaxConn >= fewConnections {
		return nil
	}
	return []string{fmt.Sprintf("no more than %d clients can connect: the limit of open files is low; %s", s.opts.MaxConn, raiseOpenFiles)}
}
