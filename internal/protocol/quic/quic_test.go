package quic

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type fixture struct {
	*Listener
	t        *testing.T
	client   *tls.Config
	failures chan error
}

func newSocket(t *testing.T) *net.UDPConn {
	t.Helper()
	socket, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	testutil.Must(t, err)
	t.Cleanup(func() { _ = socket.Close() })
	return socket
}

// start also checks that the whole budget is free at the end.
func start(t *testing.T, conns, handshakes int64) *fixture {
	t.Helper()
	ca := certtest.Root(t, "root")
	f := &fixture{t: t, client: &tls.Config{RootCAs: ca.Pool()}, failures: make(chan error, 1000)}
	b := &Budget{MaxConns: conns, MaxHandshakes: handshakes, MaxWindows: 100 << 10, IsShort: func() bool { return false }}
	var err error
	f.Listener, err = Listen(newSocket(t), Options{
		TLS: &tls.Config{Certificates: ca.Issue("broker").Pair()}, Budget: b, Timeout: testutil.Timeout,
		Failed: func(_ Attempt, err error) { f.failures <- err },
	})
	testutil.Must(t, err)
	t.Cleanup(func() {
		f.Release()
		testutil.Eventually(t, "the budget is free", func() bool { return b.conns.Load()|b.handshakes.Load()|b.windows.Load() == 0 })
	})
	return f
}

func (f *fixture) dial(addr net.Addr) (*Conn, error) {
	nc, err := Dial(f.t.Context(), addr.String(), "127.0.0.1", f.client)
	if err != nil {
		return nil, err
	}
	c := nc.(*Conn)
	f.t.Cleanup(func() {
		c.Abort()
		_ = c.Close()
	})
	return c, c.SetDeadline(time.Now().Add(testutil.Timeout))
}

func (f *fixture) accept(client *Conn) net.Conn {
	f.t.Helper()
	_, err := client.Write([]byte{0})
	testutil.Must(f.t, err)
	server, err := f.Accept()
	testutil.Must(f.t, err)
	testutil.Must(f.t, server.SetDeadline(time.Now().Add(testutil.Timeout)))
	_, err = server.Read([]byte{0})
	testutil.Must(f.t, err)
	return server
}

func (f *fixture) connect(addr net.Addr) (*Conn, net.Conn) {
	f.t.Helper()
	client, err := f.dial(addr)
	testutil.Must(f.t, err)
	return client, f.accept(client)
}

func transfer(t *testing.T, from, to net.Conn, size int) {
	t.Helper()
	sent, got := bytes.Repeat([]byte("x"), size), make([]byte, size)
	go func() { _, _ = from.Write(sent) }()
	if _, err := io.ReadFull(to, got); err != nil || !bytes.Equal(got, sent) {
		t.Fatalf("the data has not arrived: %v", err)
	}
}

func TestBudget(t *testing.T) {
	f := start(t, 2, 1)
	refuses := func(want error) {
		t.Helper()
		if _, err := f.dial(f.Addr()); err == nil {
			t.Fatal("the client was admitted")
		}
		for !errors.Is(testutil.Receive(t, f.failures), want) { // each packet is reported
		}
	}
	settled := func() bool { return f.opts.Budget.handshakes.Load() == 0 }
	first, server := f.connect(f.Addr())
	testutil.Eventually(t, "the handshake has ended", settled)
	transfer(t, first, server, 2<<20)
	if grown := f.opts.Budget.windows.Load(); grown > f.opts.Budget.MaxWindows {
		t.Errorf("the window has grown by %d bytes", grown)
	}
	second, err := f.dial(f.Addr())
	testutil.Must(t, err)
	refuses(ErrTooManyHandshakes)
	f.accept(second)
	testutil.Eventually(t, "the handshake has ended", settled)
	refuses(ErrNoMemory)
}

func TestExtraStreamFailsTheReader(t *testing.T) {
	f := start(t, 10, 10)
	// NanoMQ opens four streams, and may use only the last.
	for _, count := range []int{1, 4} {
		for _, open := range []func(*Conn) (io.Writer, error){
			func(c *Conn) (io.Writer, error) { return c.conn.OpenStream() },
			func(c *Conn) (io.Writer, error) { return c.conn.OpenUniStream() },
		} {
			client, server := f.connect(f.Addr())
			for i := range count {
				extra, err := open(client)
				testutil.Must(t, err)
				if i == count-1 {
					_, err = extra.Write([]byte{0})
					testutil.Must(t, err)
				}
			}
			if _, err := server.Read([]byte{0}); !errors.Is(err, ErrExtraStream) {
				t.Errorf("with %d more streams, Read returned %v", count, err)
			}
			transfer(t, server, client, 10) // the client can still be told why
		}
	}
}

func TestOnlyMQTT(t *testing.T) {
	f := start(t, 10, 10)
	f.client.NextProtos = []string{"h3"}
	if _, err := f.dial(f.Addr()); err == nil {
		t.Error("HTTP/3 was accepted")
	}
	if err := testutil.Receive(t, f.failures); !strings.Contains(err.Error(), "application protocol") {
		t.Error(err)
	}
}

func TestCloseDeliversWhatWasWritten(t *testing.T) {
	f := start(t, 10, 10)
	for _, serverCloses := range []bool{true, false} {
		var from, to net.Conn
		from, to = f.connect(f.Addr())
		if serverCloses {
			from, to = to, from
		}
		go func() {
			_, _ = from.Write([]byte("goodbye"))
			_ = from.Close()
		}()
		if got, err := io.ReadAll(to); err != nil || string(got) != "goodbye" {
			t.Errorf("got %q, %v", got, err)
		}
		testutil.Must(t, to.Close())
	}
}

// A NAT between the two forgets its mapping, and continues from another port.
func TestClientChangesItsAddress(t *testing.T) {
	f := start(t, 10, 10)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	forward := func(from *net.UDPConn, send func([]byte, *net.UDPAddr)) {
		running.Go(func() {
			for b := make([]byte, 2000); ; {
				n, source, err := from.ReadFromUDP(b)
				if err != nil {
					return
				}
				send(b[:n], source)
			}
		})
	}
	var device atomic.Pointer[net.UDPAddr]
	var outside atomic.Pointer[net.UDPConn]
	inside := newSocket(t)
	forward(inside, func(b []byte, source *net.UDPAddr) {
		device.Store(source)
		_, _ = outside.Load().WriteTo(b, f.Addr())
	})
	rebind := func() {
		next := newSocket(t)
		forward(next, func(b []byte, _ *net.UDPAddr) { _, _ = inside.WriteTo(b, device.Load()) })
		if old := outside.Swap(next); old != nil {
			_ = old.Close()
		}
	}
	rebind()
	client, server := f.connect(inside.LocalAddr())
	transfer(t, server, client, 100)
	for range 3 {
		rebind()
		transfer(t, client, server, 100)
		transfer(t, server, client, 100)
		if got, want := server.RemoteAddr().String(), outside.Load().LocalAddr().String(); got != want {
			t.Fatalf("the server sends to %s, want %s", got, want)
		}
	}
}
