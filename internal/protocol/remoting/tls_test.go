package remoting

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestTLS(t *testing.T) {
	cert := certtest.SelfSigned(t, "broker")
	s := remotingtest.StartTLS(t, okSend, &tls.Config{Certificates: cert.Pair()})
	c := client(t, Options{TLS: &tls.Config{RootCAs: cert.Pool()}})
	ch := sendMany(c, s.Addr(), 100, testutil.Timeout, make([]byte, 1000))
	for i := range 100 {
		if got := receive(t, ch); got.n != i || got.err != nil {
			t.Fatalf("%+v", got)
		}
	}
	expectNoMoreCallbacks(t, c, ch)
}

func TestTLSRefused(t *testing.T) {
	cert := certtest.SelfSigned(t, "broker")
	s := remotingtest.StartTLS(t, okSend, &tls.Config{Certificates: cert.Pair()})
	c := client(t, Options{TLS: &tls.Config{RootCAs: x509.NewCertPool()}})
	_, err := c.SendSync(context.Background(), s.Addr(), &SendRequest{Topic: "T"})
	var unknownAuthority x509.UnknownAuthorityError
	if !errors.Is(err, ErrNotSent) || !errors.As(err, &unknownAuthority) {
		t.Errorf("%v", err)
	}
}

// If a peer accepts the connection but never responds, DialTimeout ends the TLS handshake.
func TestTLSHandshakeTimeout(t *testing.T) {
	addr := sink(t)
	c := client(t, Options{TLS: &tls.Config{}, DialTimeout: 50 * time.Millisecond})
	if _, err := c.SendSync(context.Background(), addr, &SendRequest{Topic: "T"}); !errors.Is(err, ErrNotSent) {
		t.Errorf("%v", err)
	}
}

// Close does not wait for a dial.
func TestCloseWhileDialing(t *testing.T) {
	addr := sink(t)
	c := client(t, Options{TLS: &tls.Config{}, DialTimeout: time.Hour})
	ch := sendMany(c, addr, 1, time.Hour, nil)
	c.Close()
	if got := receive(t, ch); !errors.Is(got.err, ErrClosed) || !errors.Is(got.err, ErrNotSent) {
		t.Errorf("%v", got.err)
	}
}
