// Package api exposes package admin over HTTP, under /api/v1. It also handles authentication for
// both the API and the console pages.
//
// Names that devices choose, such as client IDs and topics, go in the query or the body of a
// request, never in its path. Errors are RFC 9457 problem details with an added hint.
//
// huma derives the schema names in the OpenAPI document from the names of the request and response
// types, so renaming such a type changes the API.
//
// The commands send the exported request types. A node refuses fields that it does not know, so a
// new field needs omitempty, or the command would stop working with older nodes.
package api

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/descriptors"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
)

const (
	maxSocketHeaderBytes = 1 << 20 // room for any name that a device can choose

	headerTimeout   = 5 * time.Second
	loginGrace      = 2 * time.Second // until then, a new connection does not evict an earlier one
	readTimeout     = 30 * time.Second
	writeTimeout    = time.Minute
	idleTimeout     = 2 * time.Minute
	shutdownTimeout = time.Second // grace period for requests in flight
)

// maxHeaderBytes returns the port's limit. A page's cursor can be a long name, but headers are read
// before the login and can take ten times their size, so a small broker has to allow less.
func maxHeaderBytes() int {
	if debug.SetMemoryLimit(-1) < 128<<20 {
		return 16 << 10
	}
	return 88 << 10 // the longest topic in Base64, or a CONNECT's longest client ID, escaped
}

// SocketUser is the name of every caller on the Unix socket.
const SocketUser = "command"

// Server serves HTTP on a TCP port for browsers and programs, and on a Unix socket for command-line
// use by the user who owns the process.
type Server struct {
	// TLS, if not nil, encrypts the TCP port. It must be set before Listen is called.
	TLS *tls.Config
	// Debug, if not nil, serves the paths under DebugPrefix, whichever handler is in use. It must
	// also be set before Listen is called.
	Debug http.Handler

	access                 *AccessControl
	next                   atomic.Pointer[http.Handler]
	port                   *http.Server
	socket                 *http.Server
	portLimit, socketLimit *listen.HTTPLimit
	path                   string // the path of the Unix socket, if any
	abandoned              abandonedRequests
	served                 sync.WaitGroup
}

// NewServer returns a Server that is not listening yet. The given handler serves all requests until
// Use is called. log receives errors about individual connections.
func NewServer(access *AccessControl, first http.Handler, log slog.Handler) *Server {
	s := &Server{access: access}
	s.next.Store(&first)
	serving := func(h http.Handler) *http.Server {
		return &http.Server{
			Handler: h, ReadHeaderTimeout: headerTimeout, ReadTimeout: readTimeout, WriteTimeout: writeTimeout, IdleTimeout: idleTimeout,
			MaxHeaderBytes: maxHeaderBytes(), ErrorLog: slog.NewLogLogger(log, slog.LevelDebug),
		}
	}
	current := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.Debug != nil && strings.HasPrefix(r.URL.Path, DebugPrefix) {
			s.Debug.ServeHTTP(w, r)
		} else {
			s.abandoned.serve(*s.next.Load(), w, r)
		}
	})
	s.port = serving(access.wrap(current))
	s.socket = serving(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// the socket's file mode controls access
		who := operator.Caller{Name: SocketUser, Role: operator.Operator, From: "this machine"}
		listen.Authenticated(r.Context())
		current.ServeHTTP(w, r.WithContext(operator.WithCaller(r.Context(), who)))
	}))
	s.socket.MaxHeaderBytes = maxSocketHeaderBytes

	maxConns := descriptors.Current().HTTP
	s.portLimit, s.socketLimit = listen.LimitHTTP(s.port, maxConns), listen.LimitHTTP(s.socket, maxConns)
	return s
}

// Use replaces the handler for all further requests.
func (s *Server) Use(next http.Handler) { s.next.Store(&next) }

// AllowRequests lets POST /request wait on connections that do not count toward the usual limit.
func (s *Server) AllowRequests(lender listen.Lender) {
	s.portLimit.AllowParking(lender, loginGrace)
	s.socketLimit.AllowParking(lender, loginGrace)
}

// Listen starts serving on addr, which has the form host:port. It returns the bound address,
// including the port that was chosen.
func (s *Server) Listen(ctx context.Context, addr string) (net.Addr, error) {
	var config net.ListenConfig
	l, err := listen.TCP(ctx, &config, addr)
	if err != nil {
		return nil, fmt.Errorf("listen for the console on %s: %w; see consoleAddress and consolePort", addr, err)
	}
	l = s.portLimit.Listener(l)
	if s.TLS != nil {
		l = tls.NewListener(l, s.TLS)
	}
	s.serve(s.port, l)
	return l.Addr(), nil
}

// ListenOnSocket starts serving on a Unix socket that only the owner of this process can use. It
// removes a stale socket at path first.
func (s *Server) ListenOnSocket(ctx context.Context, path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	var config net.ListenConfig
	l, err := config.Listen(ctx, "unix", path)
	if err != nil {
		return err
	}
	const ownerOnly = 0o600
	if err := os.Chmod(path, ownerOnly); err != nil {
		return errors.Join(err, l.Close())
	}
	s.path = path
	s.serve(s.socket, s.socketLimit.Listener(l))
	return nil
}

func (s *Server) serve(by *http.Server, l net.Listener) {
	s.served.Go(func() {
		_ = by.Serve(l) // always returns an error after Shutdown
	})
}

// Shutdown stops listening and waits for requests in flight. After one second, or when ctx is done,
// it closes the remaining connections.
func (s *Server) Shutdown(ctx context.Context) error {
	defer s.served.Wait()
	ctx, cancel := context.WithTimeout(ctx, shutdownTimeout)
	defer cancel()
	var errs []error
	for _, one := range []*http.Server{s.port, s.socket} {
		if one.Shutdown(ctx) != nil {
			errs = append(errs, one.Close())
		}
	}
	return errors.Join(errs...)
}
