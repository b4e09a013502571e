//go:build linux

// Command floor measures the minimum cost for a Go program to acknowledge and deliver QoS 1
// messages through a log. It is not a full broker: it matches only exact topics and has no
// sessions, checksums or limits.
//
// One thread serves all sockets. With -sync, a second thread writes and syncs each batch, as in
// rocketmqtt, where a stalled disk must not block the sockets. Do not tune this program, because
// it is the fixed reference for the results of different versions.
package main

import (
	"encoding/binary"
	"flag"
	"log"
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// the log is used as a ring buffer, so that a sync never changes the file's size
const logSize = 64 << 20

type conn struct {
	fd      int // -1 once closed
	in, out []byte
	lastID  uint16
}

// batch holds the PUBLISH packets of one log write and the connections that sent them.
type batch struct {
	packets []byte
	senders []*conn
}

type floor struct {
	epoll, listener, synced int // descriptors
	file                    *os.File
	at                      int64

	conns       map[int]*conn
	subscribers map[string][]*conn
	dirty       []*conn

	pending, syncing *batch
	toSync, fromSync chan *batch // nil without -sync
}

func main() {
	port := flag.Int("port", 1883, "TCP port on 127.0.0.1")
	path := flag.String("file", "floor.log", "the log")
	sync := flag.Bool("sync", false, "sync before PUBACK")
	flag.Parse()
	runtime.GOMAXPROCS(4) // so that neither thread ever waits for the scheduler
	f := &floor{conns: map[int]*conn{}, subscribers: map[string][]*conn{}, pending: new(batch), syncing: new(batch)}
	f.file = must(os.Create(*path))
	must(f.file.Write(make([]byte, logSize)))
	check(f.file.Sync())
	f.epoll, f.synced = must(unix.EpollCreate1(0)), must(unix.Eventfd(0, 0))
	f.listener = must(unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK, 0))
	check(unix.Bind(f.listener, &unix.SockaddrInet4{Port: *port, Addr: [4]byte{127, 0, 0, 1}}))
	check(unix.Listen(f.listener, 1024))
	f.watch(f.listener, unix.EPOLLIN)
	f.watch(f.synced, unix.EPOLLIN|unix.EPOLLET)
	if *sync {
		f.toSync, f.fromSync = make(chan *batch, 1), make(chan *batch, 1)
		go f.syncBatches()
	}
	f.run()
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func (f *floor) watch(fd int, events uint32) {
	check(unix.EpollCtl(f.epoll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: events, Fd: int32(fd)}))
}

func (f *floor) run() {
	events, buf := make([]unix.EpollEvent, 256), make([]byte, 64<<10)
	for {
		timeout := -1
		if len(f.dirty) > 0 { // a socket was full
			timeout = 1
		}
		n, _ := unix.EpollWait(f.epoll, events, timeout) // it fails only when interrupted
		for _, e := range events[:max(n, 0)] {
			switch fd := int(e.Fd); fd {
			case f.listener:
				f.accept()
			case f.synced:
				f.syncing = <-f.fromSync
				f.deliver(f.syncing)
			default:
				f.read(f.conns[fd], buf)
			}
		}
		f.commit()
		f.flush()
	}
}

func (f *floor) accept() {
	if fd, _, err := unix.Accept4(f.listener, unix.SOCK_NONBLOCK); err == nil {
		check(unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1))
		f.conns[fd] = &conn{fd: fd}
		f.watch(fd, unix.EPOLLIN)
	}
}

func (f *floor) read(c *conn, buf []byte) {
	n, _ := syscall.Read(c.fd, buf)
	if n <= 0 {
		check(unix.Close(c.fd))
		c.fd = -1
		return
	}
	b := buf[:n]
	if len(c.in) > 0 {
		c.in = append(c.in, b...)
		b = c.in
	}
	for packet, body := split(b); packet != nil; packet, body = split(b) {
		f.handle(c, packet, body)
		b = b[len(packet):]
	}
	c.in = append(c.in[:0], b...)
}

// split returns the first packet in b along with that packet's body, or nil if the packet is
// incomplete.
func split(b []byte) (packet, body []byte) {
	if len(b) < 2 {
		return nil, nil
	}
	length, n := binary.Uvarint(b[1:])
	if n <= 0 || uint64(len(b)-1-n) < length {
		return nil, nil
	}
	return b[:1+n+int(length)], b[1+n:][:length]
}

func (f *floor) handle(c *conn, packet, body []byte) {
	const connect, publish, subscribe, pingreq = 1, 3, 8, 12
	switch packet[0] >> 4 {
	case connect:
		f.send(c, 0x20, 2, 0, 0)
	case subscribe:
		filter := string(body[4:][:binary.BigEndian.Uint16(body[2:])])
		f.subscribers[filter] = append(f.subscribers[filter], c)
		f.send(c, 0x90, 3, body[0], body[1], 1)
	case pingreq:
		f.send(c, 0xd0, 0)
	case publish:
		f.pending.packets, f.pending.senders = append(f.pending.packets, packet...), append(f.pending.senders, c)
	}
}

func (f *floor) commit() {
	switch {
	case len(f.pending.senders) == 0:
	case f.toSync == nil:
		f.write(f.pending)
		f.deliver(f.pending)
	case f.syncing != nil:
		f.toSync <- f.pending
		f.pending, f.syncing = f.syncing, nil
	}
}

func (f *floor) write(b *batch) {
	if f.at+int64(len(b.packets)) > logSize {
		f.at = 0
	}
	f.at += int64(must(f.file.WriteAt(b.packets, f.at)))
}

func (f *floor) syncBatches() {
	one := binary.NativeEndian.AppendUint64(nil, 1)
	for b := range f.toSync {
		f.write(b)
		check(unix.Fdatasync(int(f.file.Fd())))
		f.fromSync <- b
		must(unix.Write(f.synced, one))
	}
}

// deliver acknowledges and forwards the messages of a batch, and then empties the batch.
func (f *floor) deliver(b *batch) {
	rest := b.packets
	for _, sender := range b.senders {
		packet, body := split(rest)
		rest = rest[len(packet):]
		topic := body[2:][:binary.BigEndian.Uint16(body)]
		id := body[2+len(topic):]
		f.send(sender, 0x40, 2, id[0], id[1])
		for _, s := range f.subscribers[string(topic)] {
			s.lastID = s.lastID%65535 + 1
			binary.BigEndian.PutUint16(id, s.lastID)
			f.send(s, packet...)
		}
	}
	b.packets, b.senders = b.packets[:0], b.senders[:0]
}

func (f *floor) send(c *conn, b ...byte) {
	if len(c.out) == 0 {
		f.dirty = append(f.dirty, c)
	}
	c.out = append(c.out, b...)
}

func (f *floor) flush() {
	full := f.dirty[:0]
	for _, c := range f.dirty {
		n := len(c.out)
		if c.fd >= 0 {
			n, _ = syscall.Write(c.fd, c.out) // a broken socket is closed by the next read
		}
		c.out = append(c.out[:0], c.out[max(n, 0):]...)
		if len(c.out) > 0 {
			full = append(full, c)
		}
	}
	f.dirty = full
}
