// Package systemd reports the state of a Type=notify service to systemd, as described in
// sd_notify(3). It also reads a service's unit, so that commands can use the same settings.
package systemd

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"sync/atomic"
	"time"
)

// Service sends this process's state to systemd, and does nothing if systemd has not started the
// process. It is safe for concurrent use.
type Service struct {
	log    *slog.Logger
	socket string // empty if systemd does not expect notifications
	ready  atomic.Bool

	// WatchdogTimeout is how long systemd waits for the next PingWatchdog before it restarts the
	// service (WatchdogSec). It is 0 if the watchdog is disabled.
	WatchdogTimeout time.Duration
}

// New returns a Service that is configured from the environment variables that systemd sets.
func New(getenv func(string) string, log *slog.Logger) *Service {
	s := &Service{log: log, socket: getenv("NOTIFY_SOCKET")}
	micros, err := strconv.ParseInt(getenv("WATCHDOG_USEC"), 10, 64)
	if pid := getenv("WATCHDOG_PID"); err == nil && (pid == "" || pid == strconv.Itoa(os.Getpid())) {
		s.WatchdogTimeout = time.Duration(micros) * time.Microsecond
	}
	return s
}

// Ready reports that the service has finished starting or reloading its configuration.
func (s *Service) Ready() {
	s.ready.Store(true)
	s.notifySystemd("READY=1")
}

// ExtendStartup keeps systemd from killing the service after TimeoutStartSec, for the next minute.
func (s *Service) ExtendStartup() {
	s.notifySystemd(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", time.Minute.Microseconds()))
}

// Reloading reports that the configuration is being reloaded, and must be followed by Ready. It
// does nothing during startup.
func (s *Service) Reloading() {
	if s.ready.Load() {
		s.notifySystemd("RELOADING=1")
	}
}

// PingWatchdog reports that the service is not stuck.
func (s *Service) PingWatchdog() {
	if s.WatchdogTimeout > 0 {
		s.notifySystemd("WATCHDOG=1")
	}
}

// Stopping reports that the service is shutting down and how long that may take. Without this,
// systemd would kill it after TimeoutStopSec.
func (s *Service) Stopping(within time.Duration) {
	s.notifySystemd(fmt.Sprintf("STOPPING=1\nEXTEND_TIMEOUT_USEC=%d", within.Microseconds()))
}

func (s *Service) notifySystemd(state string) {
	if s.socket == "" {
		return
	}
	// package net also treats a leading @ as an abstract socket
	c, err := net.Dial("unixgram", s.socket)
	if err == nil {
		_, err = c.Write([]byte(state))
		_ = c.Close()
	}
	if err != nil {
		s.log.Warn("failed to notify systemd", "state", state, "err", err, "hint", "RestrictAddressFamilies must include AF_UNIX")
	}
}
