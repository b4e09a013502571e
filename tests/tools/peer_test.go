//go:build mosquitto || long

// Package tools compares pub, sub and passwd with mosquitto's tools, and runs them against each
// kind of listener.
package tools

import (
	"bufio"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// peer is a scripted broker that records everything that it receives. One port serves as a SOCKS5
// proxy, and as a broker with and without TLS.
//
// It refuses the user "refuse-N" with code N. It rejects topics and filters that begin with
// "denied". On the first connection, the topic or filter "drop" makes it close the connection, and
// "kick" makes it send DISCONNECT.
type peer struct {
	port, socket string
	script       *script
	listeners    []net.Listener
	workers      sync.WaitGroup

	mu          sync.Mutex
	seen        []any
	connections int
}

// script says what a peer does beyond answering packets.
type script struct {
	messages    []mqtt.Publish // delivered after SUBSCRIBE, each after the previous one is complete
	unsubscribe bool           // deliver them after UNSUBSCRIBE instead
	connack     mqtt.Connack
	certificate string // file in testdata; the default is server.crt
	tls12       bool   // offer nothing newer, and record the cipher suite
}

func startPeer(t *testing.T, dir string, s *script) *peer {
	t.Helper()
	p := &peer{script: s, socket: filepath.Join(dir, "s")}
	for _, address := range [][2]string{{"tcp", "127.0.0.1:0"}, {"unix", p.socket}} {
		l, err := net.Listen(address[0], address[1])
		if err != nil {
			t.Fatal(err)
		}
		p.listeners = append(p.listeners, l)
		p.workers.Go(func() {
			// One connection at a time keeps the record in order.
			for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
				if !p.serve(nc) {
					return
				}
			}
		})
	}
	_, p.port, _ = net.SplitHostPort(p.listeners[0].Addr().String())
	return p
}

// stop waits until the peer has read everything that the tool sent, and returns the record.
func (p *peer) stop(t *testing.T) []any {
	t.Helper()
	for _, l := range p.listeners {
		nc, err := net.Dial(l.Addr().Network(), l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		_, _ = nc.Write([]byte{stopByte})
		defer nc.Close()
		defer l.Close()
	}
	p.workers.Wait()
	return p.seen
}

const (
	stopByte  = 0
	socksByte = 5
	tlsByte   = 0x16
)

func (p *peer) record(v any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seen = append(p.seen, v)
}

type bufferedConn struct {
	net.Conn
	*bufio.Reader
}

func (c bufferedConn) Read(b []byte) (int, error) { return c.Reader.Read(b) }

func (c bufferedConn) take(n int) []byte {
	b := make([]byte, n)
	_, _ = io.ReadFull(c, b) // zeros in the record show a short read
	return b
}

func (c bufferedConn) sized() []byte { return c.take(int(c.take(1)[0])) }

func (p *peer) serve(nc net.Conn) (more bool) {
	defer nc.Close()
	_ = nc.SetDeadline(time.Now().Add(testutil.Timeout))
	for c := (bufferedConn{nc, bufio.NewReader(nc)}); ; {
		first, err := c.Peek(1)
		switch {
		case err != nil:
			return true
		case first[0] == stopByte:
			return false
		case first[0] == socksByte:
			p.serveSOCKS(c)
		case first[0] == tlsByte:
			secure := p.serveTLS(c)
			c = bufferedConn{secure, bufio.NewReader(secure)}
		default:
			host, _, _ := net.SplitHostPort(nc.RemoteAddr().String())
			p.record("from " + nc.LocalAddr().Network() + " " + host)
			p.serveMQTT(c)
			return true
		}
	}
}

// serveSOCKS records the target, and then plays that target itself.
func (p *peer) serveSOCKS(c bufferedConn) {
	c.take(1)
	if strings.Contains(string(c.sized()), "\x02") {
		_, _ = c.Write([]byte{5, 2})
		c.take(1)
		p.record(fmt.Sprintf("SOCKS user %q %q", c.sized(), c.sized()))
		_, _ = c.Write([]byte{1, 0})
	} else {
		_, _ = c.Write([]byte{5, 0})
	}
	c.take(4) // the cases use host names
	p.record(fmt.Sprintf("SOCKS to %s:%d", c.sized(), binary.BigEndian.Uint16(c.take(2))))
	_, _ = c.Write([]byte{5, 0, 0, 1, 0, 0, 0, 0, 0, 0})
}

func (p *peer) serveTLS(c net.Conn) net.Conn {
	name := p.script.certificate
	if name == "" {
		name = "server.crt"
	}
	// a failure shows in the handshake
	pair, _ := tls.LoadX509KeyPair(testdata(name), testdata("leaf.key"))
	config := &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequestClientCert, NextProtos: []string{"x-mqtt"}}
	if p.script.tls12 {
		config.MaxVersion = tls.VersionTLS12
	}
	secure := tls.Server(c, config)
	if secure.Handshake() == nil {
		s := secure.ConnectionState()
		p.record(fmt.Sprintf("%s, ALPN %q", tls.VersionName(s.Version), s.NegotiatedProtocol))
		if p.script.tls12 {
			p.record(tls.CipherSuiteName(s.CipherSuite))
		}
		for _, cert := range s.PeerCertificates[:min(1, len(s.PeerCertificates))] {
			p.record("certificate of " + cert.Subject.CommonName)
		}
	}
	return secure
}

type decoder interface {
	Decode(v mqtt.Version, flags byte, body []byte) error
}

// conversation is the MQTT part of one connection.
type conversation struct {
	*peer
	conn    bufferedConn
	version mqtt.Version
	pending []mqtt.Publish
	first   bool
}

func (p *peer) serveMQTT(conn bufferedConn) {
	p.connections++
	c := &conversation{peer: p, conn: conn, version: mqtt.V311, pending: p.script.messages, first: p.connections == 1}
	for {
		start, err := conn.ReadByte()
		length, _ := binary.ReadUvarint(conn)
		if err != nil {
			return
		}
		kind, body := mqtt.Type(start>>4), conn.take(int(length))
		packet := map[mqtt.Type]decoder{
			mqtt.CONNECT: &mqtt.Connect{}, mqtt.PUBLISH: &mqtt.Publish{}, mqtt.SUBSCRIBE: &mqtt.Subscribe{},
			mqtt.UNSUBSCRIBE: &mqtt.Unsubscribe{},
			mqtt.DISCONNECT:  &mqtt.Disconnect{},
		}[kind]
		if kind == mqtt.PINGREQ {
			_, _ = conn.Write([]byte{byte(mqtt.PINGRESP) << 4, 0})
			continue
		} else if packet == nil {
			packet = &mqtt.Ack{Type: kind}
		}
		if err := packet.Decode(c.version, start&0xF, body); err != nil {
			p.record(fmt.Sprintf("invalid %v: %v", kind, err))
			return
		}
		p.record(packet)
		if !c.answer(packet) {
			return
		}
	}
}

func (c *conversation) send(p wire.Packet) { _, _ = c.conn.Write(p.Append(nil, c.version)) }

func (c *conversation) answer(packet any) (more bool) {
	switch p := packet.(type) {
	case *mqtt.Connect:
		c.version = p.Version
		ack := c.script.connack
		_, _ = fmt.Sscanf(string(p.Username), "refuse-%d", &ack.Code)
		if len(p.ClientID) == 0 {
			ack.AssignedClientID = "assigned"
		}
		c.send(&ack)
		return ack.Code == mqtt.Success
	case *mqtt.Publish:
		if c.hangUp(p.Topic) {
			return false
		}
		ack := &mqtt.Ack{Type: []mqtt.Type{0, mqtt.PUBACK, mqtt.PUBREC}[p.QoS], PacketID: p.PacketID}
		if strings.HasPrefix(string(p.Topic), "denied") {
			ack.Code = mqtt.NotAuthorized
		}
		if p.QoS > 0 {
			c.send(ack)
		}
	case *mqtt.Subscribe:
		return c.subscribe(p)
	case *mqtt.Unsubscribe:
		c.send(&mqtt.Suback{Type: mqtt.UNSUBACK, PacketID: p.PacketID, Codes: []mqtt.ReasonCode{0}})
		c.deliver()
	case *mqtt.Ack:
		if next, ok := map[mqtt.Type]mqtt.Type{mqtt.PUBREC: mqtt.PUBREL, mqtt.PUBREL: mqtt.PUBCOMP}[p.Type]; ok {
			c.send(&mqtt.Ack{Type: next, PacketID: p.PacketID})
		} else {
			c.deliver()
		}
	case *mqtt.Disconnect:
		return false
	}
	return true
}

func (c *conversation) hangUp(name []byte) bool {
	if c.first && string(name) == "kick" {
		c.send(&mqtt.Disconnect{Code: mqtt.SessionTakenOver})
	}
	return c.first && (string(name) == "kick" || string(name) == "drop")
}

func (c *conversation) subscribe(p *mqtt.Subscribe) (more bool) {
	ack := &mqtt.Suback{Type: mqtt.SUBACK, PacketID: p.PacketID}
	for _, f := range p.Filters {
		code := mqtt.ReasonCode(f.QoS)
		if strings.HasPrefix(string(f.Filter), "denied") {
			code = mqtt.NotAuthorized
		}
		ack.Codes = append(ack.Codes, code)
	}
	c.send(ack)
	if c.hangUp(p.Filters[0].Filter) {
		return false
	}
	if !c.script.unsubscribe {
		c.deliver()
	}
	return true
}

// deliver sends the next messages, up to one that needs an acknowledgment.
func (c *conversation) deliver() {
	for len(c.pending) > 0 {
		m := c.pending[0]
		c.pending = c.pending[1:]
		c.send(&m)
		if m.QoS > 0 {
			return
		}
	}
}

// describe returns the record as text. The order of different properties means nothing, so it is
// left out. If ours is set, so are the values that the subcommands choose differently.
func describe(seen []any, ours bool) string {
	var out strings.Builder
	for _, v := range seen {
		switch p := v.(type) {
		case *mqtt.Connect:
			c := *p
			var will mqtt.Properties
			_ = will.Decode(c.Will.Forward) // Connect.Decode has checked it
			c.Will.Forward = will.Append(nil)
			id := strings.Replace(string(c.ClientID), "assigned", "", 1)
			if prefix := generatedID.FindStringSubmatch(id); prefix != nil {
				id = prefix[1]
			}
			c.ClientID = []byte(id)
			if ours {
				c.ReceiveMaximum = 0
			}
			v = &c
		case *mqtt.Publish:
			m := *p
			m.Forward, v = nil, &m
		}
		text, _ := json.Marshal(v) // cannot fail for these types
		fmt.Fprintf(&out, "%T %s\n", v, text)
	}
	return out.String()
}
