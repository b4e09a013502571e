package server

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net/url"
	"testing"
	"time"

	"github.com/gobwas/ws"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// recordMeter measures TLS records. With enough room, a read of a tls.Conn returns exactly one.
type recordMeter struct {
	*tls.Conn
	buf     [16 << 10]byte
	unread  []byte
	largest int
}

func (m *recordMeter) Read(b []byte) (int, error) {
	if len(m.unread) == 0 {
		n, err := m.Conn.Read(m.buf[:])
		if n == 0 {
			return 0, err
		}
		m.unread, m.largest = m.buf[:n], max(m.largest, n)
	}
	n := copy(b, m.unread)
	m.unread = m.unread[n:]
	return n, nil
}

func TestRecordSize(t *testing.T) {
	const recordSizeLimit = 28
	for _, kind := range []Kind{TLS, WSS} {
		for _, noLoops := range []bool{false, true} {
			t.Run(fmt.Sprint(kind, " noLoops=", noLoops), func(t *testing.T) {
				if n := largestRecord(t, kind, noLoops, extensionMaxFragmentLength); n > 512 {
					t.Errorf("a small device got a record of %d bytes", n)
				}
				if n := largestRecord(t, kind, noLoops, recordSizeLimit); n != 16<<10 {
					t.Errorf("the largest record for a browser has %d bytes", n)
				}
			})
		}
	}
}

// largestRecord sends more than the socket buffers hold to a client with the given extension.
func largestRecord(t *testing.T, kind Kind, noLoops bool, extension uint16) int {
	t.Helper()
	ca := newAuthority(t)
	config := ca.files(TLSFiles{})
	// Go's client cannot send these extensions. The tests in tests/e2e use libraries that do.
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		hello.Extensions = append(hello.Extensions, extension)
		return config, nil
	}
	h := start(t, Options{NoLoops: noLoops, MaxUnsent: 16 << 10}, nil, Listener{Kind: kind, TLS: config})
	nc, err := tls.Dial("tcp", h.addr[kind], ca.client(nil, 0))
	testutil.Must(t, err)
	defer nc.Close()
	testutil.Must(t, nc.SetDeadline(time.Now().Add(testutil.Timeout)))

	meter := &recordMeter{Conn: nc}
	if kind == WSS {
		_, _, err := ws.Dialer{Protocols: subprotocols}.Upgrade(meter, &url.URL{Host: "localhost", Path: "/"})
		testutil.Must(t, err)
	}

	want := make([]byte, 2<<20)
	rand.Read(want)
	h.next().conn.SendPublish(want[:5000], want[5000:])
	var got bytes.Buffer
	for got.Len() < len(want) {
		frame := ws.Header{Length: int64(len(want))}
		if kind == WSS {
			frame, err = ws.ReadHeader(meter)
			testutil.Must(t, err)
		}
		_, err = io.CopyN(&got, meter, frame.Length)
		testutil.Must(t, err)
	}
	if !bytes.Equal(got.Bytes(), want) {
		t.Error("the output has changed on its way")
	}
	return meter.largest
}
