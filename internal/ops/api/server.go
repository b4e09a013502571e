// Package api serves /api/v1 over HTTP: what package admin answers and does, for programs. Who may ask for what is decided here, for the pages of the console too.
//
// Names that devices choose stand in the query or the body of a request, never in its path. Errors are those of RFC 9457, with a hint.
package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
)

const (
	mostConns   = 64
	headerBytes = 16 << 10
	headerTime  = 5 * time.Second
	readTime    = 30 * time.Second
	writeTime   = time.Minute
	idleTime    = 2 * time.Minute
	stopTime    = time.Second // for answers under way
)

// Server answers on a port, for people and programs, and on a socket, for commands of whoever owns the process.
type Server struct {
	gate                   *Gate
	next                   atomic.Pointer[http.Handler]
	port                   *http.Server
	socket                 *http.Server
	portLimit, socketLimit *listen.HTTPLimit
	path                   string // of the socket; empty: there is none
	served                 sync.WaitGroup
}

// NewServer makes a server that does not listen yet. Requests go to first until Use is called. log takes what is said of single connections.
func NewServer(gate *Gate, first http.Handler, log slog.Handler) *Server {
	s := &Server{gate: gate}
	s.next.Store(&first)
	serving := func(h http.Handler) *http.Server {
		return &http.Server{
			Handler: h, ReadHeaderTimeout: headerTime, ReadTimeout: readTime, WriteTimeout: writeTime, IdleTimeout: idleTime,
			MaxHeaderBytes: headerBytes, ErrorLog: slog.NewLogLogger(log, slog.LevelDebug),
		}
	}
	current := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*s.next.Load()).ServeHTTP(w, r) })
	s.port = serving(gate.wrap(current))
	s.socket = serving(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		who := operator.Who{Name: "command", Role: operator.Operator, From: "this machine"} // the mode of the socket's file says who may
		listen.Authenticated(r.Context())
		current.ServeHTTP(w, r.WithContext(As(r.Context(), who)))
	}))
	s.portLimit, s.socketLimit = listen.LimitHTTP(s.port, mostConns), listen.LimitHTTP(s.socket, mostConns)
	return s
}

// Use has requests go to next from now on.
func (s *Server) Use(next http.Handler) { s.next.Store(&next) }

// Listen binds addr, host:port, answers on it from now on, and returns it with the port that was chosen.
func (s *Server) Listen(ctx context.Context, addr string) (net.Addr, error) {
	var config net.ListenConfig
	l, err := listen.TCP(ctx, &config, addr)
	if err != nil {
		return nil, fmt.Errorf("listen for the console on %s: %w; see consoleAddress and consolePort", addr, err)
	}
	s.serve(s.port, s.portLimit.Listener(l))
	return l.Addr(), nil
}

// ListenOnSocket makes a socket that only the user of this process may use. One that an earlier process has left at path is removed.
func (s *Server) ListenOnSocket(ctx context.Context, path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	var config net.ListenConfig
	l, err := config.Listen(ctx, "unix", path)
	if err != nil {
		return err
	}
	const mine = 0o600
	if err := os.Chmod(path, mine); err != nil {
		return errors.Join(err, l.Close())
	}
	s.path = path
	s.serve(s.socket, s.socketLimit.Listener(l))
	return nil
}

func (s *Server) serve(by *http.Server, l net.Listener) {
	s.served.Go(func() {
		_ = by.Serve(l) // ends with Shutdown, and says so
	})
}

// Shutdown stops listening and waits for the answers under way, at most for a second and until ctx ends; then it cuts them off.
func (s *Server) Shutdown(ctx context.Context) error {
	defer s.served.Wait()
	ctx, cancel := context.WithTimeout(ctx, stopTime)
	defer cancel()
	var errs []error
	for _, one := range []*http.Server{s.port, s.socket} {
		if one.Shutdown(ctx) != nil {
			errs = append(errs, one.Close())
		}
	}
	return errors.Join(errs...)
}
