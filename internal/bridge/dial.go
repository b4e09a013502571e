package bridge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/redact"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/quic"
)

const connectTimeout = 20 * time.Second

var (
	errNoConnack    = errors.New("the remote broker closed the connection without a CONNACK")
	errNoResponse   = errors.New("the remote broker did not respond to CONNECT")
	errMQTT3Connack = errors.New("its answer has the format of MQTT 3")
)

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// dialer opens connections to the remote broker. Only one goroutine uses it at a time.
type dialer struct {
	config    *Config
	maxPacket int
	dialTCP   dialFunc      // may be nil
	known     map[int]terms // by address, the terms that the broker accepted last
	// maySweep declines reason strings, which make the answers to a sweep eight times as large.
	maySweep bool
}

// dial tries count addresses in turn, starting with the one at index first.
func (d *dialer) dial(ctx context.Context, first, count int) (*remote, error) {
	var failures error
	for n := range count {
		i := (first + n) % len(d.config.Addresses)
		c, err := d.negotiate(ctx, i)
		if err == nil {
			return c, nil
		}
		err = fmt.Errorf("%s: %w", d.config.Addresses[i], d.config.TLS.explain(err))
		if failures != nil {
			err = fmt.Errorf("%w, %w", failures, err)
		}
		failures = err
	}
	return nil, failures
}

func (d *dialer) connect(ctx context.Context, address int, t terms) (*remote, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	began := time.Now()
	nc, socket, err := d.open(ctx, d.config.Addresses[address])
	if err != nil {
		return nil, err
	}
	c := newRemote(nc, socket, t, d.maxPacket)
	c.address = address
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() })
	err = d.handshake(c)
	if !stop() {
		err = errNoResponse
	}
	if err != nil {
		_ = nc.Close()
		return nil, err
	}
	c.connectTime = time.Since(began)
	return c, nil
}

func (d *dialer) open(ctx context.Context, a Address) (nc net.Conn, socket *meter, err error) {
	dial := d.dialTCP
	if dial == nil {
		tcp := &net.Dialer{}
		if ip := net.ParseIP(d.config.BindAddr); ip != nil {
			tcp.LocalAddr = &net.TCPAddr{IP: ip}
		}
		dial = tcp.DialContext
	}
	var last atomic.Pointer[meter] // a WebSocket handshake dials on another goroutine
	o := &client.Options{Addr: a.HostPort, WebSocket: a.Path}
	o.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		m := &meter{Conn: nc}
		last.Store(m)
		return m, nil
	}
	if a.Encrypted() {
		host, _, _ := net.SplitHostPort(a.HostPort)
		o.TLS, err = d.config.TLS.Load(host)
		if err != nil {
			return nil, nil, err
		}
	}
	if a.Scheme == "quic" {
		nc, err = quic.Dial(ctx, a.HostPort, d.config.BindAddr, o.TLS)
		if err != nil {
			return nil, nil, err
		}
		socket = &meter{Conn: nc}
		return socket, socket, nil
	}
	nc, err = client.Open(ctx, o)
	return nc, last.Load(), redact.Error(err)
}

func (d *dialer) connectPacket(t terms) *mqtt.Connect {
	c := d.config
	p := &mqtt.Connect{
		Version: t.version, Bridge: t.private && t.version != mqtt.V5, CleanStart: c.CleanSession,
		KeepAlive: uint16(c.KeepAlive / time.Second), ClientID: []byte(c.ClientID), RequestProblem: !d.maySweep,
		HasUsername: c.Username != "", Username: []byte(c.Username), HasPassword: c.Password != "", Password: []byte(c.Password),
		ReceiveMaximum: uint16(c.MaxInflight),
	}
	if !c.CleanSession {
		p.SessionExpiry = c.SessionExpiry
	}
	if c.Notifications == NotifyBoth {
		p.HasWill = true
		p.Will = mqtt.Will{Topic: []byte(c.NotificationTopic), Payload: []byte("0"), QoS: min(1, t.maxQoS), Retain: t.retain}
	}
	return p
}

// handshake exchanges CONNECT and CONNACK, and adopts the limits of the remote broker.
func (d *dialer) handshake(c *remote) error {
	var f frame
	_, err := c.nc.Write(d.connectPacket(c.terms).Append(nil, c.version))
	if err == nil {
		f, err = readFrame(c.in, c.limit)
	}
	switch malformed := (*mqtt.Error)(nil); {
	case isClose(err):
		return errNoConnack
	case errors.As(err, &malformed) || (err == nil && f.Type != mqtt.CONNACK):
		return errors.New("the server does not speak MQTT, or requires TLS or WebSocket")
	case err != nil:
		return err
	}

	// An MQTT 3 broker answers MQTT 5 in its own format, which has no properties.
	version := c.version
	if version == mqtt.V5 && len(f.body) == 2 && f.body[1] < byte(mqtt.UnspecifiedError) {
		version = mqtt.V311
	}
	var a mqtt.Connack
	if err := a.Decode(version, f.Flags, f.body); err != nil {
		return fmt.Errorf("decode CONNACK: %w", err)
	}
	refusal := &client.Refusal{What: "the remote broker refused the connection", Code: a.Code, Reason: a.Reason}
	switch {
	case version != c.version && a.Code == mqtt.Success:
		return fmt.Errorf("the remote broker accepted the connection, but %w", errMQTT3Connack)
	case version != c.version:
		return fmt.Errorf("%w, and %w", refusal, errMQTT3Connack)
	case a.Code != mqtt.Success:
		return refusal
	}

	d.adoptLimits(c, &a)
	c.isRocketmqtt = d.config.isRocketmqtt(&a)
	return nil
}

func (d *dialer) adoptLimits(c *remote, a *mqtt.Connack) {
	// MQTT 3.1 has no Session Present flag
	c.present = a.SessionPresent || (c.version == mqtt.V31 && !d.config.CleanSession)
	c.window = min(d.config.MaxInflight, int(valueOr(a.ReceiveMaximum, math.MaxUint16))) // [MQTT-3.3.4-7]
	c.maxQoS = min(c.maxQoS, valueOr(a.MaximumQoS, 2))                                   // [MQTT-3.2.2-11]
	c.retain = c.retain && valueOr(a.RetainAvailable, true)                              // [MQTT-3.2.2-14]
	c.windowQoS2 = c.window
	if a.ReceiveMaximum == nil {
		c.windowQoS2 = d.config.MaxInflightQoS2
	}
	c.maxPacket = int(min(mqtt.MaxLength, valueOr(a.MaximumPacketSize, math.MaxUint32)))               // [MQTT-3.2.2-15]
	c.keepAlive = cmp.Or(time.Duration(valueOr(a.ServerKeepAlive, 0))*time.Second, d.config.KeepAlive) // [MQTT-3.1.2-21]
	const minResponseTime = 5 * time.Second
	c.timeout = c.keepAlive + max(c.keepAlive/2, minResponseTime)
}

func valueOr[T any](p *T, otherwise T) T {
	if p == nil {
		return otherwise
	}
	return *p
}
