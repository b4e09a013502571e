package tools

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"strconv"
	"strings"

	"golang.org/x/net/proxy"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/quic"
)

// Connector knows how to reach a broker. It has read the configuration, the certificates and the
// key, so that any number of clients can use it concurrently.
type Connector struct {
	o    *options
	node Node
}

func (o *options) connector() (*Connector, error) {
	if err := o.checkConnect(); err != nil {
		return nil, err
	}
	n := Node{WebSocket: o.webSocket, QUIC: o.url != nil && o.url.quic}
	host, port := cmp.Or(strings.Trim(o.host, "[]"), "localhost"), o.port
	var err error
	switch {
	case port == unixPort:
		n.Socket, host = o.host, "localhost"
	case port == unset && o.host == "" && !o.Mosquitto:
		n, err = o.FindNode(o.local, o.wantsTLS())
		if err != nil {
			return nil, badSetup("", fmt.Errorf("%w\nuse -h and -p to connect without reading the configuration", err))
		}
		host, _, _ = net.SplitHostPort(n.Addr)
	case port != unset:
	case o.tls.hasCAs() || (o.wantsTLS() && !o.Mosquitto):
		port = tlsPort
	default:
		port = plainPort
	}
	n.Addr = cmp.Or(n.Addr, net.JoinHostPort(host, strconv.Itoa(port)))
	requested, err := o.tlsConfig(host)
	if err != nil {
		return nil, err
	}
	// A client certificate alone does not say whom to trust, so the node's certificate stays
	// pinned.
	if t := &o.tls; n.TLS != nil && requested != nil && !t.hasCAs() && !t.systemCAs && !t.insecure {
		requested.VerifyConnection = n.TLS.VerifyConnection
	}
	n.TLS = cmp.Or(requested, n.TLS)
	return &Connector{o, n}, nil
}

// checkConnect rejects the values that a CONNECT packet cannot carry.
func (o *options) checkConnect() error {
	value := func(p *string) string { return *cmp.Or(p, new("")) }
	switch id := value(o.id) + value(o.idPrefix); {
	case !o.validText(id), o.id != nil && id == "", o.keepSession && o.id == nil:
		return badSetup(map[tool]string{pub: "Error: Invalid id.\n", sub: "Error: Invalid id and/or clean_session.\n"}[o.tool], nil)
	case len(value(o.willPayload)) > math.MaxUint16:
		return badSetup("Error: Problem setting will.\n", nil)
	case !o.validText(value(o.user)), len(value(o.password)) > math.MaxUint16,
		// 3.1.1: [MQTT-3.1.2-22]
		o.Mosquitto && o.version < mqtt.V5 && o.user == nil && o.password != nil:
		return badSetup("Error: Problem setting username and/or password.\n", nil)
	}
	return nil
}

// hello returns a client's CONNECT. If id is empty, it uses -i or -I, or else chooses an ID.
func (c *Connector) hello(id string) mqtt.Connect {
	o := c.o
	switch {
	case id != "":
	case o.id != nil:
		id = *o.id
	case o.idPrefix != nil:
		id = *o.idPrefix + strconv.Itoa(os.Getpid())
	case !o.Mosquitto:
		id = "rocketmqtt-" + rand.Text()[:10]
	case o.version == mqtt.V31: // later versions let the broker assign an ID
		id = "mosq-" + rand.Text()[:18]
	}
	connect := o.connectPacket(id)
	c.setCredentials(&connect)
	return connect
}

func (o *options) connectPacket(id string) mqtt.Connect {
	receiveMaximum := uint32(math.MaxUint16)
	if o.Mosquitto {
		receiveMaximum = uint32(min(cmp.Or(o.count, defaultWindow), defaultWindow))
	}
	p := o.propertiesOf("connect")
	c := mqtt.Connect{
		Version: o.version, CleanStart: !o.keepSession, KeepAlive: uint16(o.keepAlive), ClientID: []byte(id),
		SessionExpiry: p.number("session-expiry-interval", 0), ReceiveMaximum: uint16(p.number("receive-maximum", receiveMaximum)),
		MaximumPacketSize: p.number("maximum-packet-size", 0), TopicAliasMaximum: uint16(p.number("topic-alias-maximum", 0)),
		RequestResponse: p.number("request-response-information", 0) == 1, RequestProblem: p.number("request-problem-information", 1) == 1,
		HasAuthMethod: p.has("authentication-method"), AuthMethod: p.bytes("authentication-method"),
		AuthData: p.bytes("authentication-data"),
		User:     p.users(),
	}
	if o.expiry != unset {
		c.SessionExpiry = uint32(o.expiry)
	}
	if o.place {
		c.User = append(c.User, mqtt.UserProperty{Key: []byte("rocketmqtt-place"), Value: []byte("1")})
	}
	c.HasWill = o.willTopic != ""
	if c.HasWill {
		p = o.propertiesOf("will")
		c.Will = mqtt.Will{
			QoS: byte(o.willQoS), Retain: o.willRetain, Topic: []byte(o.willTopic), Payload: []byte(*cmp.Or(o.willPayload, new(""))),
			Delay: p.number("will-delay-interval", 0), HasMessageExpiry: p.has("message-expiry-interval"),
			MessageExpiry: p.number("message-expiry-interval", 0), Forward: p.forwarded().Append(nil),
		}
	}
	return c
}

func (c *Connector) setCredentials(p *mqtt.Connect) {
	o := c.o
	user, password := *cmp.Or(o.user, new("")), *cmp.Or(o.password, new(""))
	if o.Mosquitto {
		p.HasUsername, p.Username, p.HasPassword, p.Password = o.user != nil, []byte(user), o.password != nil, []byte(password)
		return
	}
	if user != "" && o.password == nil {
		password = os.Getenv("MQTT_PASSWORD")
	}
	// An empty -u must not act as the configured user.
	if o.user == nil && c.node.Credentials != nil {
		if signer, signature := c.node.Credentials(string(p.ClientID)); signer != "" {
			user, password = signer, signature
		}
	}
	p.HasUsername, p.Username = user != "", []byte(user)
	// 3.1.1: [MQTT-3.1.2-22]
	p.HasPassword, p.Password = password != "" && (user != "" || o.version == mqtt.V5), []byte(password)
}

// dialError is a failure to open the socket, as opposed to one in a handshake that follows.
type dialError struct{ error }

// Unwrap returns the cause.
func (e dialError) Unwrap() error { return e.error }

// open opens a connection that is ready for CONNECT.
func (c *Connector) open(ctx context.Context) (net.Conn, error) {
	n := &c.node
	if n.QUIC {
		return quic.Dial(ctx, n.Addr, c.o.bind, n.TLS)
	}
	dial := c.dial
	if c.o.dialTCP != nil {
		dial = c.o.dialTCP
	}
	return client.Open(ctx, &client.Options{Addr: n.Addr, TLS: n.TLS, WebSocket: n.WebSocket, Dial: dial})
}

// dial opens the socket to the broker.
func (c *Connector) dial(ctx context.Context, network, addr string) (nc net.Conn, err error) {
	defer func() {
		if err == nil && c.o.proxy == nil {
			err = client.SendProxyHeader(nc, c.node.Balancers)
		}
		if err != nil {
			err = dialError{err}
		}
	}()
	direct := &net.Dialer{}
	if c.node.Socket != "" {
		return direct.DialContext(ctx, "unix", c.node.Socket)
	}
	if c.o.bind != "" {
		direct.LocalAddr, err = net.ResolveTCPAddr(network, net.JoinHostPort(c.o.bind, "0"))
		if err != nil {
			return nil, err
		}
	}
	if c.o.proxy == nil {
		return direct.DialContext(ctx, network, addr)
	}
	socks, err := proxy.FromURL(c.o.proxy, direct)
	if d, ok := socks.(proxy.ContextDialer); ok {
		return d.DialContext(ctx, network, addr)
	}
	return nil, cmp.Or(err, errors.ErrUnsupported)
}
