package load

import (
	"crypto/tls"
	"errors"
	"net"
)

// secure is the TLS layer of a Conn. It is the transport of its own tls.Conn, so that records are
// encrypted and decrypted in memory while the loop does the I/O.
type secure struct {
	net.Conn // nil: crypto/tls calls only Read and Write

	tls *tls.Conn
	fd  socket // used directly until the loop takes over

	polled  bool
	in, out []byte // ciphertext
	sealed  int    // how much of Conn.out is ciphertext
}

func startTLS(fd socket, config *tls.Config) (*secure, error) {
	s := &secure{fd: fd}
	s.tls = tls.Client(s, config)
	return s, s.tls.Handshake()
}

// starved means that a record is incomplete. It is a temporary net.Error, because crypto/tls would
// give up the connection after any other error.
type starved struct{}

func (starved) Error() string   { return "no more ciphertext" }
func (starved) Timeout() bool   { return true }
func (starved) Temporary() bool { return true }

func (s *secure) Read(b []byte) (int, error) {
	switch {
	case !s.polled:
		return s.fd.Read(b)
	case len(s.in) == 0:
		return 0, starved{}
	}
	n := copy(b, s.in)
	s.in = s.in[n:]
	return n, nil
}

func (s *secure) Write(b []byte) (int, error) {
	if !s.polled {
		return s.fd.Write(b)
	}
	s.out = append(s.out, b...)
	return len(b), nil
}

// seal replaces the plaintext at the end of out with its ciphertext.
func (s *secure) seal(out []byte) ([]byte, error) {
	if len(out) == s.sealed {
		return out, nil
	}
	_, err := s.tls.Write(out[s.sealed:])
	out, s.out = append(out[:s.sealed], s.out...), s.out[:0]
	s.sealed = len(out)
	return out, err
}

// open decrypts the records that the ciphertext completes into dst, which must have room for them.
func (s *secure) open(dst, ciphertext []byte) (n int, err error) {
	s.in = ciphertext
	for err == nil {
		var more int
		more, err = s.tls.Read(dst[n:])
		n += more
	}
	if errors.Is(err, starved{}) {
		err = nil
	}
	return n, err
}
