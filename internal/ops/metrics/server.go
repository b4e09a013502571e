// Package metrics exposes the broker's metrics to Prometheus, and its health to supervisors and
// load balancers.
//
//	GET /metrics    Prometheus text format; see docs/reference/metrics.md
//	GET /healthz    200, or 503 with a reason if the process should be restarted
//	GET /readyz     200 with any warnings, or 503 with a reason if it should get no clients
//	GET /-/healthy  the Java proxy's name for /healthz
//
// The package does not depend on the broker. It calls the functions in Options on each request. The
// port has no authentication, so responses contain no client IDs, user names or topics. Resource
// use is bounded by a connection limit and timeouts, and only one collection runs at a time.
package metrics

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/rocketmqtt/rocketmqtt/internal/base/descriptors"
	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
)

const (
	maxScrapes      = 8 // concurrent scrapes, which share one collection
	maxHeaderBytes  = 8 << 10
	headerTimeout   = 5 * time.Second
	readTimeout     = 10 * time.Second
	writeTimeout    = 30 * time.Second
	idleTimeout     = 2 * time.Minute
	shutdownTimeout = time.Second // grace period for requests in flight
)

// Options configure a Server. Problems, Warnings, Address and Balancers are optional. The functions
// must be safe for concurrent use.
type Options struct {
	Snapshot  func() *Snapshot // returns nil until metrics are available
	Alive     func() error     // returns an error if the process should be restarted
	Ready     func() error     // returns an error if the node should get no new clients
	Warnings  func() []string  // problems that do not affect readiness
	Address   string           // the label of the node_info metric
	Balancers listen.Networks  // load balancers, which may send a PROXY header
	Log       slog.Handler     // receives errors about individual connections

	// Problems receives the result of Snapshot. Only the names of the problems are exposed. They
	// come from the catalog, which bounds the number of series.
	Problems func(*Snapshot) []health.Problem
}

// Server serves the metrics and health endpoints.
type Server struct {
	http      *http.Server
	limit     *listen.HTTPLimit
	balancers listen.Networks
	served    sync.WaitGroup
}

// New returns a Server that is not listening yet.
func New(o Options) *Server {
	errs := slog.NewLogLogger(o.Log, slog.LevelDebug)
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", Handler(o))
	mux.Handle("GET /healthz", healthHandler(o.Alive, "ok", nil))
	mux.Handle("GET /-/healthy", healthHandler(o.Alive, "Exporter is Healthy.", nil))
	mux.Handle("GET /readyz", healthHandler(o.Ready, "ok", o.Warnings))
	s := &Server{balancers: o.Balancers, http: &http.Server{
		Handler:           mux,
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       readTimeout,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ErrorLog:          errs,
	}}
	maxConns := descriptors.Current().HTTP
	s.limit = listen.LimitHTTP(s.http, maxConns)
	return s
}

// Handler returns the handler of /metrics.
func Handler(o Options) http.Handler {
	return promhttp.HandlerFor(newRegistry(o), promhttp.HandlerOpts{
		ErrorLog: slog.NewLogLogger(o.Log, slog.LevelDebug), MaxRequestsInFlight: maxScrapes, CoalesceGather: true,
	})
}

// Listen starts serving on addr, which has the form host:port. It returns the bound address,
// including the port that was chosen.
func (s *Server) Listen(ctx context.Context, addr string) (net.Addr, error) {
	var config net.ListenConfig
	l, err := listen.TCP(ctx, &config, addr)
	if errors.Is(err, errno.AddrInUse) {
		return nil,
			fmt.Errorf(
				"listen for metrics on %s: %w: another process is using this port (Prometheus itself uses 9090); "+
					"set exporterPort to a free port, or to off", addr, err)
	}
	if err != nil {
		return nil, fmt.Errorf("listen for metrics on %s: %w; see exporterAddress and exporterPort", addr, err)
	}
	s.served.Go(func() {
		// always returns an error after Shutdown
		_ = s.http.Serve(s.limit.Listener(listen.SkipProxyHeader(l, s.balancers)))
	})
	return l.Addr(), nil
}

// Shutdown stops listening and waits for requests in flight. After one second, or when ctx is done,
// it closes the remaining connections, so that a scrape or a health check can neither stall nor
// fail the broker's shutdown.
func (s *Server) Shutdown(ctx context.Context) error {
	defer s.served.Wait()
	ctx, cancel := context.WithTimeout(ctx, shutdownTimeout)
	defer cancel()
	if s.http.Shutdown(ctx) == nil {
		return nil
	}
	if err := s.http.Close(); err != nil {
		return fmt.Errorf("stop the metrics server: %w", err)
	}
	return nil
}

// healthHandler responds with 200, okText and any warnings if check succeeds, and otherwise with
// 503 and the error.
func healthHandler(check func() error, okText string, warnings func() []string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		code, text := http.StatusOK, okText
		if err := check(); err != nil {
			code, text = http.StatusServiceUnavailable, err.Error()
		} else if warnings != nil {
			text = strings.Join(append([]string{okText}, warnings()...), "\n")
		}
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Header().Set("Cache-Control", "no-store")
		w.WriteHeader(code)
		_, _ = fmt.Fprintln(w, text) // nothing can be done if the client has gone
	})
}
