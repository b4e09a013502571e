package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	mqttclient "github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/quic"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// connectAs connects with the given CONNECT and returns the open connection.
func connectAs(t *testing.T, addr string, p *mqtt.Connect) *mqtttest.Client {
	t.Helper()
	return connectOver(t, mqtttest.Dial(t, addr, mqtt.V5), p)
}

// connectOver sends CONNECT on an already open connection.
func connectOver(t *testing.T, c *mqtttest.Client, p *mqtt.Connect) *mqtttest.Client {
	t.Helper()
	p.Version, p.CleanStart, p.ReceiveMaximum, p.RequestProblem = mqtt.V5, true, 10, true
	c.Handshake(p)
	return c
}

// wantDisconnect waits for a DISCONNECT with Not Authorized and the given reason string.
func wantDisconnect(t *testing.T, c *mqtttest.Client, reason string) {
	t.Helper()
	got, err := c.Read(testutil.Timeout)
	if d, ok := got.(*mqtt.Disconnect); err != nil || !ok || d.Code != mqtt.NotAuthorized || d.Reason != reason {
		t.Fatalf("got %+v, %v; want DISCONNECT with reason %q", got, err, reason)
	}
}

// certificates is a test CA. It writes the certificates that it issues to a directory, as PEM
// files.
type certificates struct {
	t   *testing.T
	dir string
	ca  *certtest.Cert
}

func newCertificates(t *testing.T) *certificates {
	t.Helper()
	c := &certificates{t: t, dir: t.TempDir(), ca: certtest.Root(t, "ca")}
	certtest.Write(t, c.dir, "ca.crt", certtest.PEM(c.ca))
	return c
}

func (c *certificates) path(name string) string { return filepath.Join(c.dir, name) }

// clientOnly makes a certificate unfit for a server.
func clientOnly(c *certtest.Cert) {
	certtest.NoHosts(c)
	c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
}

// issue writes name.crt and name.key, signed by the CA.
func (c *certificates) issue(name string, options ...certtest.Option) *certtest.Cert {
	c.t.Helper()
	cert := c.ca.Issue(name, options...)
	certtest.Write(c.t, c.dir, name+".crt", certtest.PEM(cert))
	certtest.Write(c.t, c.dir, name+".key", cert.KeyPEM())
	return cert
}

// revoke writes the CA's certificate revocation list.
func (c *certificates) revoke(revoked ...*certtest.Cert) {
	c.t.Helper()
	certtest.Write(c.t, c.dir, "revoked.pem", c.ca.CRLPEM(revoked...))
}

// If a token lists its client's permissions, everything else is denied.
func TestTokenPermissions(t *testing.T) {
	secret := []byte("0123456789abcdef0123456789abcdef")
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, secret, 0o600); err != nil {
		t.Fatal(err)
	}
	b := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: []string{"bindAddress=127.0.0.1", "jwtSecretFile=" + file}})
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{
		"sub": "alice", "exp": time.Now().Add(time.Hour).Unix(),
		"acl": map[string][]string{"pub": {"dev/${clientid}/#"}, "sub": {"news/${username}"}},
	}).SignedString(secret)
	if err != nil {
		t.Fatal(err)
	}
	c := connectAs(t, b.TCP, &mqtt.Connect{ClientID: []byte("pump-7"), HasPassword: true, Password: []byte(token)})
	for i, tt := range []struct {
		topic  string
		denied bool
	}{{"dev/pump-7/state", false}, {"dev/pump-8/state", true}, {"news/alice", true}} {
		if err := c.Send(&mqtt.Publish{QoS: 1, PacketID: uint16(i + 1), Topic: []byte(tt.topic)}); err != nil {
			t.Fatal(err)
		}
		got, err := c.Read(testutil.Timeout)
		if a, ok := got.(*mqtt.Ack); err != nil || !ok || (a.Code == mqtt.NotAuthorized) != tt.denied {
			t.Errorf("%s: %+v, %v", tt.topic, got, err)
		}
	}
}

// fleetPasswords returns the setting for a password file with the users user-0, user-1 and so on,
// whose password is s3cret.
func fleetPasswords(t *testing.T, devices, iterations int) string {
	t.Helper()
	hash, err := auth.HashPassword("s3cret", iterations)
	testutil.Must(t, err)
	var users strings.Builder
	for i := range devices {
		fmt.Fprintf(&users, "user-%d:%s\n", i, hash)
	}
	file := filepath.Join(t.TempDir(), "passwords")
	testutil.Must(t, os.WriteFile(file, []byte(users.String()), 0o600))
	return "passwordFile=" + file
}

// On every transport, a client that misses its turn, in the lane or for a hash, gets no CONNACK.
func TestPasswordQueueRefusesNobody(t *testing.T) {
	const devices, iterations = 200, 500_000 // more than the lane admits
	t.Setenv("GOMAXPROCS", "2")
	b := broker.StartSecure(t, broker.Options{Kind: broker.Rocketmqtt, NoRace: true, Set: []string{
		"bindAddress=127.0.0.1", "connectTimeout=1s", fleetPasswords(t, devices, iterations),
	}})
	ctx := t.Context()
	transports := []func() (net.Conn, error){
		func() (net.Conn, error) { return net.Dial("tcp", b.TCP) },
		func() (net.Conn, error) { return tls.Dial("tcp", "127.0.0.1:"+b.TLSPort, b.Client) },
		func() (net.Conn, error) {
			return mqttclient.Open(ctx, &mqttclient.Options{Addr: b.WS, WebSocket: "/mqtt"})
		},
		func() (net.Conn, error) { return quic.Dial(ctx, "127.0.0.1:"+b.QUICPort, "localhost", b.Client) },
	}
	testutil.Eventually(t, "a client waits in vain", func() bool {
		var all sync.WaitGroup
		for i := range devices {
			all.Go(func() {
				nc, err := transports[i%len(transports)]()
				if err != nil { // on a busy machine, the handshake can time out
					return
				}
				defer nc.Close()
				_, err = mqtttest.Handshake(wire.New(nc, mqtt.V5), loginOf(fmt.Sprint("user-", i)))
				if _, refused := errors.AsType[*mqtttest.RefusedError](err); refused {
					t.Errorf("device %d: %v", i, err)
				}
			})
		}
		all.Wait()
		return strings.Contains(b.Log(), auth.Busy.Reason())
	})
}

// A whole fleet reconnects at once, each device with its own credentials, and all devices are
// eventually accepted. They retry only after a closed connection. TEST_ROCKETMQTT_SCALE multiplies
// the iteration count of the password hash.
func TestFleetLogsIn(t *testing.T) {
	const devices = 1500
	passwords := fleetPasswords(t, devices, testutil.Scale(t, 101))
	b := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: []string{passwords, "bindAddress=127.0.0.1"}})
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	var all sync.WaitGroup
	var busy atomic.Int64
	begun := time.Now()
	for i := range devices {
		all.Go(func() {
			err := logIn(b.TCP, fmt.Sprint("user-", i))
			for mqtttest.IsClosed(err) && ctx.Err() == nil {
				busy.Add(1)
				err = logIn(b.TCP, fmt.Sprint("user-", i))
			}
			if err != nil {
				t.Errorf("device %d: %v", i, err)
			}
		})
	}
	all.Wait()
	if ctx.Err() != nil {
		t.Errorf("not all devices connected within %v", testutil.Timeout)
	}
	t.Logf("%d devices authenticated within %v, with %d retries", devices, time.Since(begun), busy.Load())
}

func loginOf(name string) *mqtt.Connect {
	return &mqtt.Connect{
		Version: mqtt.V5, CleanStart: true, ReceiveMaximum: 10, ClientID: []byte(name),
		HasUsername: true, Username: []byte(name), HasPassword: true, Password: []byte("s3cret"),
	}
}

// logIn connects as the given user, and disconnects again.
func logIn(addr, name string) error {
	c, _, err := mqtttest.Open(addr, loginOf(name))
	if err != nil {
		return err
	}
	return c.Close()
}
