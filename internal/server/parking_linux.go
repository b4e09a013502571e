package server

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// parking lets a goroutine wait for an epoll instance in Go's own poller, where it needs neither a
// thread nor a processor.
//
// Go cannot stop watching a file, and would wake a thread for every packet even while the loops
// wait in epoll_wait. It therefore watches a second epoll instance, which passes on the events of
// the first only while parking is allowed.
type parking struct {
	fd   int
	file *os.File // owns fd
	raw  syscall.RawConn
}

func newParking(epoll int) (*parking, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create an epoll instance: %w", err)
	}
	setupErr := errors.Join(
		unix.SetNonblock(fd, true), // makes os.NewFile add it to Go's poller
		unix.EpollCtl(fd, unix.EPOLL_CTL_ADD, epoll, &unix.EpollEvent{Events: unix.EPOLLIN}),
	)
	file := os.NewFile(uintptr(fd), "epoll")
	raw, err := file.SyscallConn()
	// Setting a deadline fails if Go's poller has refused the file.
	if err := errors.Join(setupErr, err, file.SetReadDeadline(time.Time{})); err != nil {
		_ = file.Close()
		return nil, fmt.Errorf("nest an epoll instance: %w", err)
	}
	return &parking{fd: fd, file: file, raw: raw}, nil
}

// park is like poll, but releases the processor and has no timeout. It returns 0 as soon as parking
// is not allowed.
func (p *poller) park(events *pollEvents) (n int) {
	_ = p.parking.raw.Read(func(uintptr) (done bool) {
		n = p.poll(events, 0)
		return n > 0
	})
	return n
}

// allowParking turns parking on or off. It is on at first. Calls must not overlap.
func (p *poller) allowParking(allowed bool) {
	interest, deadline := unix.EpollEvent{}, time.Unix(1, 0)
	if allowed {
		interest.Events, deadline = unix.EPOLLIN, time.Time{}
	}
	_ = unix.EpollCtl(p.parking.fd, unix.EPOLL_CTL_MOD, p.epoll, &interest)
	_ = p.parking.file.SetReadDeadline(deadline)
	if allowed {
		// A goroutine can sleep through a short interruption, and the kernel may not repeat the
		// events that arrived during it.
		p.wake()
	}
}
