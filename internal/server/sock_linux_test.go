package server

import (
	"bytes"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"
	"golang.org/x/sys/unix"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Accepted sockets have Nagle's algorithm disabled and TCP keep-alive enabled.
func TestSocketOptions(t *testing.T) {
	h := start(t, Options{}, nil)
	_, r := h.connect()
	s := &r.conn.(*conn).sock
	if !s.isAttached() {
		t.Fatal("the socket is not attached")
	}
	s.control(func(fd int) {
		for _, o := range []struct {
			name          string
			level, option int
			want          int
		}{
			{"TCP_NODELAY", unix.IPPROTO_TCP, unix.TCP_NODELAY, 1},
			{"SO_KEEPALIVE", unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1},
			{"TCP_KEEPIDLE", unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, int(keepAlive.Idle.Seconds())},
			{"TCP_KEEPINTVL", unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, int(keepAlive.Interval.Seconds())},
			{"TCP_KEEPCNT", unix.IPPROTO_TCP, unix.TCP_KEEPCNT, keepAlive.Count},
		} {
			if got, err := unix.GetsockoptInt(fd, o.level, o.option); err != nil || got != o.want {
				t.Errorf("%s is %d, error %v, want %d", o.name, got, err, o.want)
			}
		}
	})
}

// slowDescriptor is a socket whose descriptor takes time to duplicate, and then cannot be.
type slowDescriptor struct {
	net.Conn
	duplicate func()
}

func (s slowDescriptor) SyscallConn() (syscall.RawConn, error) {
	s.duplicate()
	return nil, unix.EMFILE
}

// Each blocked system call costs a thread for good, and each duplicate a reserved descriptor.
func TestStormAttachesOneSocketPerLoop(t *testing.T) {
	ls := start(t, Options{}, nil).loops.Load()
	var storm sync.WaitGroup
	var blocked, exceeded atomic.Int32
	for range 4 * maxLoops {
		c := new(conn)
		c.sock.c, c.sock.nc = c, slowDescriptor{duplicate: func() {
			if int(blocked.Add(1)) > len(ls.all) {
				exceeded.Add(1)
			}
			time.Sleep(time.Millisecond)
			blocked.Add(-1)
		}}
		storm.Go(func() {
			if err := c.sock.attach(ls); err != nil || c.sock.isAttached() {
				t.Errorf("without a descriptor, attach returned %v, and attached is %t", err, c.sock.isAttached())
			}
		})
	}
	storm.Wait()
	if n := exceeded.Load(); n > 0 {
		t.Errorf("%d sockets were duplicated while all %d loops were already attaching one", n, len(ls.all))
	}
}

// A client that uses Nagle's algorithm sends a packet that gets no response, followed by one that
// does. It delays the second packet until TCP has acknowledged the first. If each round had to wait
// for the kernel's 40 ms delayed ACK, the test would time out.
func TestSmallPacketsAreAcknowledgedAtOnce(t *testing.T) {
	const delayed = 40 * time.Millisecond
	for _, kind := range []Kind{TCP, WS} {
		t.Run(string(kind), func(t *testing.T) {
			h := start(t, Options{}, nil, Listener{Kind: kind})
			nc, err := net.Dial("tcp", h.addr[kind])
			if err != nil {
				t.Fatal(err)
			}
			defer nc.Close()
			_ = nc.SetDeadline(time.Now().Add(testutil.Timeout))
			_ = nc.(*net.TCPConn).SetNoDelay(false)
			write, read := func(b []byte) { send(t, nc, b) }, func(want []byte) { expect(t, nc, want) }
			if kind == WS {
				ws := dialThrough(t, "ws://"+h.addr[WS], func() net.Conn { return nc }, nil)
				write = func(b []byte) { sendWS(t, ws, websocket.MessageBinary, b) }
				read = func(want []byte) {
					if _, got, err := ws.Read(t.Context()); err != nil || !bytes.Equal(got, want) {
						t.Fatalf("read %x, %v", got, err)
					}
				}
			}
			write(connect)
			read(connack)
			for range testutil.Timeout / delayed {
				write([]byte{0x40, 2, 0, 1}) // PUBACK
				write(pingreq)
				read(pingresp)
			}
		})
	}
}

// TCP must not probe a client whose MQTT keep-alive allows it to sleep.
func TestSleepingClientIsNotProbed(t *testing.T) {
	for _, noLoops := range []bool{false, true} {
		h := start(t, Options{NoLoops: noLoops}, func(r *recorder) { r.keepAlive = time.Hour })
		c, r := h.connect()
		send(t, c, pingreq)
		expect(t, c, pingresp)
		probes, s := -1, &r.conn.(*conn).sock
		read := func(fd int) { probes, _ = unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE) }
		s.control(read)
		if noLoops {
			raw, err := s.unattached().(streamSocket).SyscallConn()
			testutil.Must(t, err)
			testutil.Must(t, raw.Control(func(fd uintptr) { read(int(fd)) }))
		}
		if probes != 0 {
			t.Errorf("NoLoops %v: SO_KEEPALIVE is %d", noLoops, probes)
		}
	}
}

// Linux ends a read at the urgent mark, although more data is queued.
func TestDataAfterUrgentByte(t *testing.T) {
	entered, release := make(chan struct{}), make(chan struct{})
	h := start(t, Options{}, holdPublish(t, entered, release))
	c, r := h.connect()
	send(t, c, frame(mqtt.PUBLISH, 0, nil))
	testutil.Receive(t, entered)
	send(t, c, pingreq)
	raw, err := c.(*net.TCPConn).SyscallConn()
	testutil.Must(t, err)
	testutil.Must(t, raw.Control(func(fd uintptr) { err = unix.Send(int(fd), []byte("!"), unix.MSG_OOB) }))
	testutil.Must(t, err)
	send(t, c, pingreq)
	testutil.Eventually(t, "the loop has seen the input", func() bool { return r.conn.(*conn).readiness.Load()&readable != 0 })
	close(release)
	expect(t, c, bytes.Repeat(pingresp, 2))
}

// The kernel shows whether a peer takes output, and whether it has sent input that nobody has read.
func TestKernelReportsProgress(t *testing.T) {
	h := start(t, Options{}, nil)
	client, r := h.connect()
	isDelivering := func(within time.Duration) (yes bool) {
		r.conn.(*conn).sock.control(func(fd int) { yes = isDeliveringFD(fd, within) })
		return yes
	}
	if hasUnreadInput(client) || !isDelivering(time.Hour) {
		t.Error("the CONNACK has not been delivered and read")
	}
	r.conn.SendPublish(nil, make([]byte, 16<<20))
	testutil.Eventually(t, "the client has input", func() bool { return hasUnreadInput(client) })
	testutil.Eventually(t, "the delivery stops", func() bool { return !isDelivering(20 * time.Millisecond) })
}
