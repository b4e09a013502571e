package rocketmq

import (
	"bytes"
	"context"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// SleepUntil blocks the thread until the given time. Unlike Go's timers, it is not up to a
// millisecond late.
func SleepUntil(t time.Time) {
	for d := time.Until(t); d > 0; d = time.Until(t) {
		duration := unix.NsecToTimespec(int64(d))
		_ = unix.Nanosleep(&duration, nil) // a signal only ends it early
	}
}

// delayLine is a writer whose data reaches a connection after a delay, as over a long link. It does
// not limit the bandwidth.
type delayLine struct {
	ctx    context.Context
	delay  time.Duration
	chunks chan delayedChunk
}

type delayedChunk struct {
	due  time.Time
	data []byte
}

func newDelayLine(ctx context.Context, delay time.Duration) *delayLine {
	return &delayLine{ctx: ctx, delay: delay, chunks: make(chan delayedChunk, 4096)}
}

func (l *delayLine) Write(p []byte) (int, error) {
	select {
	case l.chunks <- delayedChunk{time.Now().Add(l.delay), bytes.Clone(p)}:
		return len(p), nil
	case <-l.ctx.Done():
		return 0, l.ctx.Err()
	}
}

// drainTo writes the chunks when they are due, until a write fails or the line's context is done.
func (l *delayLine) drainTo(dst net.Conn) {
	for {
		select {
		case c := <-l.chunks:
			SleepUntil(c.due)
			if _, err := dst.Write(c.data); err != nil {
				return
			}
		case <-l.ctx.Done():
			return
		}
	}
}
