//go:build mosquitto || long

package mosquittoconf

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/coder/websocket"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// persona is a kind of client.
type persona struct {
	name           string
	user, password string
	certificate    string // a key of certificates.clients
	oldTLS         bool   // supports at most TLS 1.2
	noID           bool
	will           string // topic
}

var ann = persona{name: "ann", user: "ann", password: "ann-secret"}

// personas returns the clients that try a listener.
func personas(listener string) []persona {
	all := []persona{
		{name: "anonymous"},
		{name: "anonymous without ID", noID: true},
		ann,
		{name: "bob with a forbidden will", user: "bob", password: "bob-secret", will: "secret"},
		{name: "wrong password", user: "carl", password: "guess"},
		{name: "no password", user: "dora"},
		{name: "stranger", user: "eve", password: "eve-secret"},
	}
	switch {
	case strings.HasPrefix(listener, "ws"):
		// fewer clients, because mosquitto takes 100 ms for each step on a WebSocket
		return []persona{all[0], ann, all[len(all)-1]}
	case !strings.HasPrefix(listener, "tls"):
		return all
	}
	return append(all,
		persona{name: "TLS 1.2", user: "carl", password: "carl-secret", oldTLS: true},
		persona{name: "certificate", certificate: "bob"},
		persona{name: "certificate and password", certificate: "bob", user: "ann", password: "ann-secret"},
		persona{name: "revoked certificate", certificate: "revoked"},
		persona{name: "foreign certificate", certificate: "foreign", user: "ann", password: "ann-secret"},
	)
}

func (r *run) dialSocket(listener, host string) (net.Conn, error) {
	d := net.Dialer{Timeout: testutil.Timeout}
	if listener == "unix" {
		return d.DialContext(r.t.Context(), "unix", r.ports[listener])
	}
	return d.DialContext(r.t.Context(), "tcp", net.JoinHostPort(host, r.ports[listener]))
}

func (r *run) isOpen(listener, host string) bool {
	nc, err := r.dialSocket(listener, host)
	return err == nil && nc.Close() == nil
}

func (r *run) dial(listener string, p persona) (net.Conn, error) {
	secure := &tls.Config{RootCAs: r.certs.roots, ServerName: "127.0.0.1", MinVersion: tls.VersionTLS12}
	// Unlike Certificates, this sends a certificate even if the broker names other CAs.
	secure.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return new(r.certs.clients[p.certificate]), nil
	}
	if p.oldTLS {
		secure.MaxVersion = tls.VersionTLS12
	}
	if strings.HasPrefix(listener, "ws") {
		//nolint:bodyclose // the library closes it
		ws, _, err := websocket.Dial(r.t.Context(), listener+"://127.0.0.1:"+r.ports[listener]+"/mqtt", &websocket.DialOptions{
			Subprotocols: []string{"mqtt"}, HTTPHeader: http.Header{"Origin": {"http://dashboard.example:3000"}},
			HTTPClient: &http.Client{Transport: &http.Transport{TLSClientConfig: secure}},
		})
		if err != nil {
			return nil, err
		}
		return abruptConn{websocket.NetConn(r.t.Context(), ws, websocket.MessageBinary), ws}, nil
	}
	nc, err := r.dialSocket(listener, "127.0.0.1")
	if err == nil && strings.HasPrefix(listener, "tls") {
		nc = tls.Client(nc, secure)
	}
	return nc, err
}

// abruptConn closes a WebSocket without waiting for the broker's closing handshake.
type abruptConn struct {
	net.Conn
	ws *websocket.Conn
}

func (c abruptConn) Close() error { return c.ws.CloseNow() }

// client is a connection that collects the messages that arrive while it waits for other packets.
type client struct {
	*wire.Conn
	r        *run
	name     string
	ack      *mqtt.Connack
	messages []string
}

// connect returns nil if the client is not admitted, for whichever reason.
func (r *run) connect(listener string, p persona, id string, options ...mqtttest.Option) *client {
	hello := mqtttest.Hello(id, options...)
	hello.KeepAlive = max(hello.KeepAlive, 100)
	hello.HasUsername, hello.Username, hello.HasPassword, hello.Password = p.user != "", []byte(p.user),
		p.password != "", []byte(p.password)
	if p.noID {
		hello.ClientID = nil
	}
	if p.will != "" {
		hello.HasWill, hello.Will = true, mqtt.Will{Topic: []byte(p.will), Payload: []byte("will"), QoS: 1}
	}
	nc, err := r.dial(listener, p)
	if err != nil {
		return nil
	}
	return r.handshake(nc, hello)
}

func (r *run) handshake(nc net.Conn, hello *mqtt.Connect) *client {
	c := &client{Conn: wire.New(nc, hello.Version), r: r, name: string(hello.ClientID)}
	r.t.Cleanup(func() { _ = c.Close() })
	var err error
	c.ack, err = mqtttest.Handshake(c.Conn, hello)
	if err != nil {
		_ = c.Close()
		return nil
	}
	return c
}

func (r *run) mustConnect(listener, id string, options ...mqtttest.Option) *client {
	r.t.Helper()
	c := r.connect(listener, ann, id, options...)
	if c == nil {
		r.t.Fatalf("%s was not admitted on %s", id, listener)
	}
	return c
}

// next returns the next packet. It records and acknowledges messages.
func (c *client) next() any {
	c.r.t.Helper()
	packet, err := c.Read(testutil.Timeout)
	if err != nil {
		c.r.t.Fatalf("%s, after %q: %v", c.name, c.messages, err)
	}
	if p, ok := packet.(*mqtt.Publish); ok {
		payload := string(p.Payload)
		if len(payload) > 1000 {
			payload = fmt.Sprintf("%d bytes", len(payload))
		}
		c.messages = append(c.messages, string(p.Topic)+"="+payload)
		if p.QoS == 1 {
			c.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID})
		}
	}
	return packet
}

func (c *client) send(p wire.Packet) {
	c.r.t.Helper()
	testutil.Must(c.r.t, c.Send(p))
}

// call sends a request and returns the first packet that is not a message.
func (c *client) call(request wire.Packet) any {
	c.r.t.Helper()
	c.send(request)
	for {
		packet := c.next()
		if _, isMessage := packet.(*mqtt.Publish); !isMessage {
			return packet
		}
	}
}

func (c *client) subscribe(qos byte, filters ...string) any {
	return c.call(mqtttest.Subscription(1, qos, filters...))
}

func (c *client) publish(topic, payload string, retain bool) {
	c.r.t.Helper()
	c.publishAll(&mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), Retain: retain})
}

// publishAll sends messages at QoS 1 in one write, and waits for all acknowledgments.
func (c *client) publishAll(messages ...*mqtt.Publish) {
	c.r.t.Helper()
	var packets []wire.Packet
	for i, p := range messages {
		p.QoS, p.PacketID = 1, uint16(i+1)
		packets = append(packets, p)
	}
	testutil.Must(c.r.t, c.Send(packets...))
	for acknowledged := 0; acknowledged < len(messages); {
		if _, ok := c.next().(*mqtt.Ack); ok {
			acknowledged++
		}
	}
}

// await reads until the client has at least n messages.
func (c *client) await(n int) {
	c.r.t.Helper()
	for len(c.messages) < n {
		c.next()
	}
}

// noteMessages records all messages that the broker has for the client. mosquitto sends a message
// before it acknowledges the publish, so a PINGRESP that follows no new message marks the end.
func (c *client) noteMessages(what string) {
	c.r.t.Helper()
	c.await(len(c.r.reference[what]))
	for before := -1; before != len(c.messages); {
		before = len(c.messages)
		c.call(wire.Ping{})
	}
	c.r.note(what, c.messages...)
}

// leave sends DISCONNECT and waits until the broker has closed the connection.
func (c *client) leave() {
	for err := c.Send(&mqtt.Disconnect{}); err == nil; {
		_, err = c.Read(testutil.Timeout)
	}
	_ = c.Close()
}
