// Package systemd tells systemd how a service of Type=notify is, as sd_notify(3) describes. Started by anything else it tells nobody.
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

// Service is this process, as systemd sees it. Its methods may be called on any goroutine.
type Service struct {
	log    *slog.Logger
	socket string // empty: systemd does not ask
	ready  atomic.Bool

	// Patience is how long systemd waits for the next Works before it restarts the service (WatchdogSec); 0: for ever.
	Patience time.Duration
}

// New reads what systemd has put into the environment.
func New(getenv func(string) string, log *slog.Logger) *Service {
	s := &Service{log: log, socket: getenv("NOTIFY_SOCKET")}
	micros, err := strconv.ParseInt(getenv("WATCHDOG_USEC"), 10, 64)
	if pid := getenv("WATCHDOG_PID"); err == nil && (pid == "" || pid == strconv.Itoa(os.Getpid())) {
		s.Patience = time.Duration(micros) * time.Microsecond
	}
	return s
}

// Ready says that the service has started, or has read its configuration again.
func (s *Service) Ready() {
	s.ready.Store(true)
	s.notifySystemd("READY=1")
}

// Reloading says that the configuration is being read again: Ready follows. During the start it says nothing.
func (s *Service) Reloading() {
	if s.ready.Load() {
		s.notifySystemd("RELOADING=1")
	}
}

// Works says that the service is not stuck.
func (s *Service) Works() {
	if s.Patience > 0 {
		s.notifySystemd("WATCHDOG=1")
	}
}

// Stopping says that the service ends, and within which time; else systemd would kill it after TimeoutStopSec.
func (s *Service) Stopping(within time.Duration) {
	s.notifySystemd(fmt.Sprintf("STOPPING=1\nEXTEND_TIMEOUT_USEC=%d", within.Microseconds()))
}

func (s *Service) notifySystemd(state string) {
	if s.socket == "" {
		return
	}
	c, err := net.Dial("unixgram", s.socket) // one that begins with @ is an abstract one, for package net too
	if err == nil {
		_, err = c.Write([]byte(state))
		_ = c.Close()
	}
	if err != nil {
		s.log.Warn("systemd cannot be told how the service is", "state", state, "err", err, "hint", "RestrictAddressFamilies needs AF_UNIX")
	}
}
