package quic

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"sync"
	"time"

	quicgo "github.com/quic-go/quic-go"
)

const (
	// initialWindow is the receive window that a client gets without drawing on the Budget.
	initialWindow = 16 << 10
	// maxIdle exceeds one and a half times the longest MQTT keep alive, so that MQTT decides how
	// long a device may sleep.
	maxIdle = 28 * time.Hour
	// connectionIDLength makes even a PINGREQ long enough to be answered with a stateless reset.
	connectionIDLength = 20
)

// ErrNoStream is the failure of a client that completed the handshake, but sent nothing in time.
var ErrNoStream = errors.New("no stream was opened")

// Options configures a Listener.
type Options struct {
	TLS     *tls.Config
	Budget  *Budget
	Timeout time.Duration // from a client's first packet until it opens its stream
	// SocketBuffer is the size in bytes of the kernel's buffers, or 0 for several megabytes.
	SocketBuffer int
	// Failed is called for each client that does not reach Accept. It must not block.
	Failed func(Attempt, error)
}

// Attempt describes a handshake.
type Attempt struct {
	Addr   net.Addr             // may be forged
	Hello  *tls.ClientHelloInfo // nil if none has arrived
	Config *tls.Config          // chosen for Hello
}

// client is the value of clientKey in the context of a connection.
type client struct {
	Attempt
	*share
	deadline time.Time
}

type clientKey struct{}

func clientOf(ctx context.Context) *client { return ctx.Value(clientKey{}).(*client) }

// Listener implements net.Listener. Its connections share its socket, so they outlive Close and end
// with Release.
type Listener struct {
	opts      Options
	transport *quicgo.Transport
	listener  *quicgo.Listener
	ready     chan *Conn

	accepting, serving         context.Context
	stopAccepting, stopServing context.CancelFunc
	running                    sync.WaitGroup // counts run, and the connections that it has seen
}

// Listen serves QUIC on a socket, which it takes over even if it fails.
func Listen(socket *net.UDPConn, o Options) (_ *Listener, err error) {
	l := &Listener{opts: o, ready: make(chan *Conn)}
	l.accepting, l.stopAccepting = context.WithCancel(context.Background())
	l.serving, l.stopServing = context.WithCancel(context.Background())
	l.transport = &quicgo.Transport{
		Conn: socket, ConnectionIDLength: connectionIDLength, StatelessResetKey: resetKey(o.TLS, socket.LocalAddr()),
		ConnContext: l.admit, VerifySourceAddress: func(net.Addr) bool { return o.Budget.isBusy() },
	}
	l.listener, err = l.transport.Listen(&tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: l.configFor}, &quicgo.Config{
		HandshakeIdleTimeout: o.Timeout / 2, // quic-go allows twice as long in total
		// If a client asks for a shorter idle timeout, quic-go pings it at half of that.
		MaxIdleTimeout: maxIdle, KeepAlivePeriod: maxIdle,
		MaxIncomingStreams: offeredStreams, MaxIncomingUniStreams: offeredStreams, RequireStreamCreditRelease: true,
		InitialStreamReceiveWindow: initialWindow, InitialConnectionReceiveWindow: initialWindow,
		MaxStreamReceiveWindow: maxWindow, MaxConnectionReceiveWindow: maxWindow,
		AllowConnectionWindowIncrease: func(c *quicgo.Conn, n uint64) bool { return clientOf(c.Context()).growWindow(int64(n)) },
	})
	if err == nil && o.SocketBuffer > 0 {
		err = errors.Join(socket.SetReadBuffer(o.SocketBuffer), socket.SetWriteBuffer(o.SocketBuffer))
	}
	if err != nil {
		_ = closeTransport(l.transport)
		return nil, err
	}
	l.running.Go(l.run)
	return l, nil
}

func chooseConfig(base *tls.Config, hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if base.GetConfigForClient != nil {
		if chosen, err := base.GetConfigForClient(hello); chosen != nil || err != nil {
			return chosen, err
		}
	}
	return base, nil
}

func (l *Listener) configFor(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	config, err := chooseConfig(l.opts.TLS, hello)
	if err != nil {
		return nil, err
	}
	c := clientOf(hello.Context())
	c.Hello, c.Config = hello, config
	config = config.Clone()
	config.NextProtos = []string{alpn}
	return config, nil
}

// resetKey returns a secret that survives a crash, so that the next process can tell the clients
// that their connections are gone. It differs between nodes, because one node could otherwise be
// made to reset the connections of another [RFC 9000, 21.11].
func resetKey(base *tls.Config, addr net.Addr) *quicgo.StatelessResetKey {
	config, err := chooseConfig(base, &tls.ClientHelloInfo{})
	if err != nil || len(config.Certificates) == 0 {
		return nil
	}
	secret, err := x509.MarshalPKCS8PrivateKey(config.Certificates[0].PrivateKey)
	if err != nil {
		return nil
	}
	host, _ := os.Hostname() // on error, only the address tells nodes apart
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte("QUIC stateless reset " + host + " " + addr.String()))
	return (*quicgo.StatelessResetKey)(mac.Sum(nil))
}

// admit is called for a client's first packet, before quic-go allocates its connection.
func (l *Listener) admit(ctx context.Context, info *quicgo.ClientInfo) (context.Context, error) {
	attempt := Attempt{Addr: info.RemoteAddr}
	held, err := l.opts.Budget.admit()
	if err != nil {
		l.opts.Failed(attempt, err)
		return nil, err
	}
	c := &client{attempt, held, time.Now().Add(l.opts.Timeout)}
	context.AfterFunc(ctx, func() {
		l.fail(c, context.Cause(ctx))
		c.release()
	})
	return context.WithValue(ctx, clientKey{}, c), nil
}

// fail reports err, unless the client has been accepted or the listener is closed.
func (l *Listener) fail(c *client, err error) {
	if c.endHandshake() && l.accepting.Err() == nil {
		l.opts.Failed(c.Attempt, err)
	}
}

// run never waits for Accept, because quic-go refuses clients when its short queue is full.
func (l *Listener) run() {
	for {
		conn, err := l.listener.Accept(context.Background())
		if err != nil {
			return
		}
		l.running.Add(1)
		go l.offer(&Conn{conn: conn})
	}
}

// offer waits for the stream of c, and passes c to Accept.
func (l *Listener) offer(c *Conn) {
	stop := context.AfterFunc(l.serving, c.Abort)
	context.AfterFunc(c.conn.Context(), func() {
		stop()
		l.running.Done()
	})
	who := clientOf(c.conn.Context())
	ctx, cancel := context.WithDeadline(l.accepting, who.deadline)
	defer cancel()
	var err error
	c.stream, err = c.conn.AcceptStream(ctx)
	if err == nil {
		select {
		case l.ready <- c:
			who.endHandshake()
			c.refuseExtraStreams()
			return
		case <-l.accepting.Done():
		}
	} else if ctx.Err() != nil {
		l.fail(who, ErrNoStream)
	}
	c.Abort()
}

// Accept implements net.Listener. It returns a *Conn whose handshake is complete.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.ready:
		return c, nil
	case <-l.accepting.Done():
		return nil, net.ErrClosed
	}
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return l.listener.Addr() }

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.stopAccepting()
	return l.listener.Close()
}

// Release ends all connections, and closes the socket.
func (l *Listener) Release() {
	_ = l.Close()
	l.stopServing()
	l.running.Wait()
	_ = closeTransport(l.transport)
}
