package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// logOutput copies each log line to the destinations in logDestinations. Only the goroutine of
// logWriter calls Write, so reopening hands new destinations to that goroutine instead of waiting
// for a write that may be blocked.
type logOutput struct {
	stdout, stderr io.Writer
	topic          *topicLog

	current *destinations
	next    atomic.Pointer[destinations]
}

type destinations struct {
	writers []io.Writer
	opened  []io.Closer
}

func (d *destinations) close() {
	if d == nil {
		return
	}
	for _, c := range d.opened {
		_ = c.Close() // nothing is buffered
	}
}

// open opens the configured destinations, which replace the previous ones at the next line. If one
// cannot be opened, standard error takes its place, and open returns the reason.
func (o *logOutput) open(cfg *config.Config) error {
	d := &destinations{}
	var errs []error
	add := func(w io.WriteCloser, err error) {
		if err != nil {
			errs = append(errs, err)
			return
		}
		d.writers, d.opened = append(d.writers, w), append(d.opened, w)
	}
	has := func(name string) bool { return slices.Contains(cfg.Log.Destinations, name) }
	if has(config.LogToFile) {
		add(os.OpenFile(cfg.Log.File, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600))
	}
	if has(config.LogToSyslog) {
		add(dialSyslog("", cfg.Log.Facility))
	}
	if has(config.LogToStdout) {
		d.writers = append(d.writers, o.stdout)
	}
	if has(config.LogToStderr) || errs != nil {
		d.writers = append(d.writers, o.stderr)
	}
	if has(config.LogToTopic) {
		d.writers = append(d.writers, o.topic)
	}
	o.next.Swap(d).close()
	return errors.Join(errs...)
}

// Write implements io.Writer. b is one line.
func (o *logOutput) Write(b []byte) (int, error) {
	if next := o.next.Swap(nil); next != nil {
		o.current.close()
		o.current = next
	}
	var errs []error
	for _, w := range o.current.writers {
		if _, err := w.Write(b); err != nil {
			errs = append(errs, err)
		}
	}
	return len(b), errors.Join(errs...)
}

// levelOf returns the level of a line in either format. Only the time can precede the level, so a
// client cannot influence the result.
func levelOf(line []byte) (level slog.Level) {
	_, rest, _ := bytes.Cut(line, []byte("level"))
	rest = bytes.TrimLeft(rest, `=":`)
	// on error, the level stays info
	_ = level.UnmarshalText(rest[:max(bytes.IndexAny(rest, `" `), 0)])
	return level
}

// topicLog publishes log lines under $SYS/broker/log. It has its own queue, because a line may be
// logged while a lock of one of the subscribers is held.
type topicLog struct {
	lines chan []byte
}

var errTopicLogFull = fmt.Errorf("more than %d log lines are waiting to be published", maxQueuedLines)

func newTopicLog() *topicLog { return &topicLog{lines: make(chan []byte, maxQueuedLines)} }

// Write implements io.Writer. It skips debug messages, which publishing a line can itself cause.
func (t *topicLog) Write(b []byte) (int, error) {
	if levelOf(b) < slog.LevelInfo {
		return len(b), nil
	}
	select {
	case t.lines <- bytes.Clone(bytes.TrimSuffix(b, []byte("\n"))):
		return len(b), nil
	default:
		return 0, errTopicLogFull
	}
}

// run publishes lines until stop is closed. Every line goes to the first letter of its level.
func (t *topicLog) run(stop <-chan struct{}, publish func(severity string, line []byte)) {
	for {
		select {
		case <-stop:
			return
		case line := <-t.lines:
			publish(levelOf(line).String()[:1], line)
			if severity := mosquittoSeverity(line); severity != "" {
				publish(severity, line)
			}
		}
	}
}

// mosquittoSeverity returns the topic below $SYS/broker/log on which mosquitto reports the event in
// a line, or "" if that follows from the level. As in levelOf, no text of a client comes first.
func mosquittoSeverity(line []byte) string {
	_, rest, _ := bytes.Cut(line, []byte("msg"))
	message, _, _ := bytes.Cut(bytes.TrimLeft(rest, `=":`), []byte(`"`))
	switch string(message) {
	case "client subscribed":
		return "M/subscribe"
	case "client unsubscribed":
		return "M/unsubscribe"
	case "client connected", "client disconnected", "client refused", "client disconnected by the server", "duplicate client ID",
		"message not sent", "bridge changed state", "bridge is down":
		return "N"
	}
	return ""
}
