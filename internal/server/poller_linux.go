package server

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// poller is the epoll instance of a loopGroup. Each socket is registered once, in edge-triggered
// mode, so an event wakes only one loop.
type poller struct {
	epoll, wakeup int // file descriptors
	stride        int // number of pollers, which divide the descriptors among them
	parking       *parking

	mu    sync.Mutex
	conns []*conn // indexed by descriptor / stride
}

// pollEvents receives the events of one poll.
type pollEvents [256]unix.EpollEvent

func newPoller(stride int) (p *poller, err error) {
	p = &poller{stride: stride}
	p.epoll, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create an epoll instance: %w", err)
	}
	p.wakeup, err = unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err == nil {
		// Each write triggers a new event, so the counter never needs to be read.
		err = unix.EpollCtl(p.epoll, unix.EPOLL_CTL_ADD, p.wakeup, &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLET, Fd: -1})
	}
	if err != nil {
		p.close()
		return nil, fmt.Errorf("create an eventfd: %w", err)
	}
	p.parking, err = newParking(p.epoll)
	if err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func (p *poller) close() {
	if p.parking != nil {
		_ = p.parking.file.Close()
	}
	_ = unix.Close(p.wakeup)
	_ = unix.Close(p.epoll)
}

// wake interrupts one current poll, or else the next one.
func (p *poller) wake() {
	var one [8]byte
	binary.NativeEndian.PutUint64(one[:], 1)
	_, _ = unix.Write(p.wakeup, one[:])
}

func (p *poller) add(fd int, c *conn) error {
	p.set(fd, c)
	return unix.EpollCtl(p.epoll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{
		Events: unix.EPOLLIN | unix.EPOLLPRI | unix.EPOLLOUT | unix.EPOLLRDHUP | unix.EPOLLET, Fd: int32(fd),
	})
}

// closeSocket closes a descriptor, which also removes it from the epoll instance.
func (p *poller) closeSocket(fd int) {
	p.set(fd, nil)
	_ = unix.Close(fd)
}

func (p *poller) set(fd int, c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for fd/p.stride >= len(p.conns) {
		p.conns = append(p.conns, nil)
	}
	p.conns[fd/p.stride] = c
}

func (p *poller) get(fd int) *conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.conns[fd/p.stride]
}

// poll waits for events, and returns their number. The timeout is rounded down to milliseconds. The
// goroutine keeps its processor while it waits.
func (p *poller) poll(events *pollEvents, timeout time.Duration) int {
	n, err := unix.EpollWait(p.epoll, events[:], int(timeout.Milliseconds()))
	if err != nil { // interrupted by a signal
		return 0
	}
	return n
}

// dispatch calls handle for the sockets of the first n events. A stale event may reach a new
// connection that reuses the descriptor. That is harmless, because the connection then finds
// nothing to do.
func (p *poller) dispatch(events *pollEvents, n int, handle func(*conn, readiness)) {
	for _, e := range events[:n] {
		if e.Fd < 0 {
			continue
		}
		var r readiness
		if e.Events&unix.EPOLLIN != 0 {
			r |= readable
		}
		if e.Events&unix.EPOLLPRI != 0 {
			r |= readable | shortReads
		}
		if e.Events&(unix.EPOLLRDHUP|unix.EPOLLHUP|unix.EPOLLERR) != 0 {
			r |= readable | shortReads | writable
		}
		if e.Events&unix.EPOLLOUT != 0 {
			r |= writable
		}
		if c := p.get(int(e.Fd)); c != nil {
			handle(c, r)
		}
	}
}

// listenConfig sets the TCP keep-alive options on the listening socket. Accepted sockets inherit
// them, which saves four system calls per connection.
func listenConfig() *net.ListenConfig {
	return &net.ListenConfig{KeepAlive: -1, Control: func(_, _ string, raw syscall.RawConn) (err error) {
		failed := raw.Control(func(fd uintptr) {
			err = errors.Join(
				unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1),
				unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, int(keepAlive.Idle.Seconds())),
				unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, int(keepAlive.Interval.Seconds())),
				unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_KEEPCNT, keepAlive.Count),
			)
		})
		return errors.Join(failed, err)
	}}
}

// duplicate returns a second descriptor for a socket. The caller must then close the original,
// because as long as Go's own poller also watches the socket, every packet wakes a second thread.
func duplicate(nc streamSocket) (fd int, err error) {
	raw, err := nc.SyscallConn()
	if err != nil {
		return -1, err
	}
	failed := raw.Control(func(original uintptr) { fd, err = unix.FcntlInt(original, unix.F_DUPFD_CLOEXEC, 0) })
	return fd, errors.Join(failed, err)
}

// readFD reads without blocking, so a signal cannot interrupt it.
func readFD(fd int, b []byte) (int, error) {
	switch n, err := unix.Read(fd, b); {
	case errors.Is(err, unix.EAGAIN):
		return 0, errWouldBlock
	case err != nil:
		return 0, err
	case n == 0:
		return 0, io.EOF
	default:
		return n, nil
	}
}

// writeFD writes as much of bufs as fits without blocking, which may be nothing.
func writeFD(fd int, bufs [][]byte) (n int, err error) {
	if len(bufs) == 1 {
		n, err = unix.Write(fd, bufs[0])
	} else {
		n, err = unix.Writev(fd, bufs)
	}
	if errors.Is(err, unix.EAGAIN) {
		err = nil
	}
	return max(n, 0), err
}

// quickAckFD makes the kernel send a TCP ACK for the received data immediately. Otherwise the
// kernel waits up to 40 ms for a response to carry the ACK, and a client that uses Nagle's
// algorithm, such as Paho for Python, delays its next packet until then. An ACK of its own costs
// as much as any other packet, so quickAckFD is only called after packets that get no response, and
// only if another packet may follow. It is not called after QoS 0 messages, because a client that
// uses Nagle's algorithm simply sends those in larger batches.
func quickAckFD(fd int) { _ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_QUICKACK, 1) }

// limitUnsentFD keeps the kernel from accepting megabytes for a client that does not read. It has
// no effect on a Unix socket.
func limitUnsentFD(fd, bytes int) {
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes)
}

// hasInputFD reports whether the kernel holds input that has not been read.
func hasInputFD(fd int) bool {
	n, err := unix.IoctlGetUint32(fd, unix.SIOCINQ)
	return err == nil && n > 0
}

// isDeliveringFD reports whether a TCP socket has both sent data and received an ACK within d. A
// peer that does not read gets no data, and one that has vanished sends no ACKs.
func isDeliveringFD(fd int, d time.Duration) bool {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	return err == nil && time.Duration(max(info.Last_data_sent, info.Last_ack_recv))*time.Millisecond < d
}

// restrictFD limits the permissions of the file that binding a Unix socket will create.
func restrictFD(fd int, mode fs.FileMode) { _ = unix.Fchmod(fd, uint32(mode)) }

func stopProbesFD(fd int) { _ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 0) }

func closeWriteFD(fd int) { _ = unix.Shutdown(fd, unix.SHUT_WR) }

// discardUnsentFD configures a socket so that closing it resets the connection.
func discardUnsentFD(fd int) {
	_ = unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
}
