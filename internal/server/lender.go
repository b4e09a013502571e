package server

// Lender lends the file descriptors that clients are not using to HTTP requests that wait. A fixed
// reserve would lower the number of clients on every node, even if it never gets such a request.
type Lender struct {
	s     *Server
	limit int
}

// Lender returns a listen.Lender for up to limit descriptors, and at most half of the clients'.
func (s *Server) Lender(limit int) Lender { return Lender{s, min(limit, s.files/2)} }

// Borrow reports whether the caller may keep one more connection open.
func (l Lender) Borrow() bool {
	l.s.mu.Lock()
	defer l.s.mu.Unlock()
	if l.s.lent >= l.limit || l.s.isOutOfFilesLocked() || l.s.isOutOfMemory() {
		return false
	}
	l.s.lent++
	return true
}

// Return undoes a successful Borrow.
func (l Lender) Return() {
	l.s.mu.Lock()
	defer l.s.mu.Unlock()
	l.s.lent--
}

func (s *Server) isOutOfFilesLocked() bool {
	return len(s.conns)-s.overLimit-s.dialed+s.lent >= s.files
}
