package main

import (
	"bytes"
	"io"
	"sync/atomic"
	"time"
)

// logWriter is the destination of the log. Write normally blocks until the line has been written,
// so that a crash loses no lines. If the process that reads the log has stalled or exited, Write
// stops waiting. Lines are then dropped and counted until the reader accepts them again.
type logWriter struct {
	w             io.Writer
	reportDropped func(lost int64) // writes the number of dropped lines to w
	lines         chan line
	stuck         atomic.Bool // a write to w has timed out
	dropped       atomic.Int64
}

type line struct {
	text []byte
	done chan struct{} // closed when the write has succeeded or failed
}

const (
	writeTimeout   = 100 * time.Millisecond
	maxQueuedLines = 1000
)

func newLogWriter(w io.Writer, reportDropped func(lost int64)) *logWriter {
	o := &logWriter{w: w, reportDropped: reportDropped, lines: make(chan line, maxQueuedLines)}
	go o.run() // runs until the process exits, because w may block forever
	return o
}

// Write implements io.Writer. b must consist of whole lines. It never fails.
func (o *logWriter) Write(b []byte) (int, error) {
	l := line{bytes.Clone(b), make(chan struct{})}
	select {
	case o.lines <- l:
	default:
		o.dropped.Add(1)
		return len(b), nil
	}
	if !o.stuck.Load() {
		select {
		case <-l.done:
		case <-time.After(writeTimeout):
			o.stuck.Store(true)
		}
	}
	return len(b), nil
}

func (o *logWriter) run() {
	reported := int64(0)
	for l := range o.lines {
		_, err := o.w.Write(l.text)
		if err != nil {
			o.dropped.Add(1)
		} else {
			o.stuck.Store(false)
			if lost := o.dropped.Load(); lost > reported {
				o.reportDropped(lost - reported)
				reported = lost
			}
		}
		close(l.done)
	}
}
