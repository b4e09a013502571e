// Package load is the load generator. It runs as one goroutine on one thread, polls all connections
// with a single epoll instance, builds packets from templates and does not allocate while it runs.
// This leaves the other cores to the broker under test and bounds the generator's own cost to one
// thread's CPU time.
package load

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/minimqtt"
)

const readSize = 256 << 10

// loop is an epoll event loop over a set of connections.
type loop struct {
	ep     int
	timer  int // timerfd, or 0 if there is none
	conns  []*Conn
	events []unix.EpollEvent
	buf    []byte
	p      minimqtt.Packet // the packet being handled
	base   time.Time
	packet func(*Conn, *minimqtt.Packet) error
	// failed is called when a read fails. If it returns an error, the workload ends.
	failed func(*Conn, error) error
	// woke is called when a poll returns, before the events are handled.
	woke func()
}

func newLoop() (*loop, error) {
	ep, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create epoll instance: %w", err)
	}
	return &loop{ep: ep, events: make([]unix.EpollEvent, 256), buf: make([]byte, readSize), base: time.Now()}, nil
}

// now returns the generator's clock, in nanoseconds.
func (l *loop) now() int64 { return int64(time.Since(l.base)) }

func (l *loop) add(c *Conn) error {
	if err := unix.SetNonblock(c.fd, true); err != nil {
		return fmt.Errorf("set socket to nonblocking: %w", err)
	}
	if c.secure != nil {
		c.secure.polled = true
	}
	c.index, l.conns = len(l.conns), append(l.conns, c)
	return l.watch(unix.EPOLL_CTL_ADD, c.fd, c.index, false)
}

// watch adds fd to the epoll set or modifies its entry. Its events carry the given index, which
// identifies the connection or the timer.
func (l *loop) watch(op, fd, index int, writable bool) error {
	e := unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(index)}
	if writable {
		e.Events |= unix.EPOLLOUT
	}
	if err := unix.EpollCtl(l.ep, op, fd, &e); err != nil {
		return fmt.Errorf("watch file descriptor: %w", err)
	}
	return nil
}

const isTimer = -1

// every starts a timer that wakes poll at intervals of d.
func (l *loop) every(d time.Duration) error {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return fmt.Errorf("create timer: %w", err)
	}
	l.timer = fd
	at := unix.NsecToTimespec(int64(d))
	if err := unix.TimerfdSettime(fd, 0, &unix.ItimerSpec{Interval: at, Value: at}, nil); err != nil {
		return fmt.Errorf("set timer: %w", err)
	}
	return l.watch(unix.EPOLL_CTL_ADD, fd, isTimer, false)
}

// poll waits up to ms milliseconds for events and handles them.
func (l *loop) poll(ms int) error {
	n, err := unix.EpollWait(l.ep, l.events, ms)
	if err != nil && !errors.Is(err, unix.EINTR) {
		return fmt.Errorf("poll: %w", err)
	}
	l.woke()
	for i := range max(n, 0) {
		e := &l.events[i]
		if e.Fd == isTimer {
			_, _ = unix.Read(l.timer, l.buf[:8])
			continue
		}
		if err := l.ready(l.conns[e.Fd], e.Events); err != nil {
			return err
		}
	}
	return nil
}

func (l *loop) ready(c *Conn, events uint32) error {
	if events&unix.EPOLLOUT != 0 {
		c.blocked = false
		if err := l.watch(unix.EPOLL_CTL_MOD, c.fd, c.index, false); err != nil {
			return err
		}
	}
	if events&^unix.EPOLLOUT != 0 {
		if err := c.read(l.buf, &l.p, l.packet); err != nil {
			return l.failed(c, err)
		}
	}
	return l.flush(c)
}

func (l *loop) flush(c *Conn) error {
	was := c.blocked
	if err := c.flush(); err != nil {
		return err
	}
	if c.blocked && !was {
		return l.watch(unix.EPOLL_CTL_MOD, c.fd, c.index, true)
	}
	return nil
}

func (l *loop) close() {
	for _, c := range l.conns {
		c.Close()
	}
	if l.timer > 0 {
		_ = unix.Close(l.timer)
	}
	_ = unix.Close(l.ep)
}
