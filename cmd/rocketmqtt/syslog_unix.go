//go:build unix

package main

import (
	"fmt"
	"io"
	"log/slog"
	"log/syslog"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// syslogWriter sends each log line with the severity that matches its level.
type syslogWriter struct{ *syslog.Writer }

// dialSyslog connects to the datagram socket at path, or to the system's socket if path is empty.
func dialSyslog(path, facility string) (io.WriteCloser, error) {
	priority, network := syslog.LOG_DAEMON, ""
	if n, err := strconv.Atoi(strings.TrimPrefix(facility, config.FacilityLocal)); err == nil {
		priority = syslog.LOG_LOCAL0 + syslog.Priority(n)*(syslog.LOG_LOCAL1-syslog.LOG_LOCAL0)
	}
	if path != "" {
		network = "unixgram"
	}
	w, err := syslog.Dial(network, path, priority, "rocketmqtt")
	if err != nil {
		return nil, fmt.Errorf("connect to syslog: %w", err)
	}
	return syslogWriter{w}, nil
}

// Write implements io.Writer.
func (w syslogWriter) Write(b []byte) (int, error) {
	send := w.Info
	switch levelOf(b) {
	case slog.LevelDebug:
		send = w.Debug
	case slog.LevelWarn:
		send = w.Warning
	case slog.LevelError:
		send = w.Err
	}
	return len(b), send(string(b))
}
