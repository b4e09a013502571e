package console_test

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// issueAsInit returns a chain like the one rocketmqtt init issues, and the CA in PEM format.
func issueAsInit(t *testing.T, dir string) (*certs.Chain, string) {
	t.Helper()
	ca, err := certs.NewCA("mqtt.example.com", time.Now())
	testutil.Must(t, err)
	leaf, err := ca.Issue(ca.Key.Public(), []string{"mqtt.example.com", "192.0.2.7"}, time.Now())
	testutil.Must(t, err)

	chain, _ := certs.ReadChain(certs.Source{Path: certtest.Write(t, dir, "mqtt.crt", string(certs.EncodeCertificate(leaf)))})
	return &chain, string(certs.EncodeCertificate(ca.Cert))
}

func TestConnectPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		chain, ca := issueAsInit(t, dir)
		listener := func(name, protocol, host string, port int) admin.Listener {
			return admin.Listener{Service: "mqtt", Name: name, Protocol: protocol, Hosts: []string{host}, Port: port}
		}
		b := openWith(t, true, func(o *admin.Options) {
			o.Endpoints = func() []admin.Endpoint {
				return []admin.Endpoint{
					{Listener: listener("tcp", "tcp", "localhost", 1883), Methods: []string{"anonymous"}, OnlyLocal: true},
					{
						Listener: listener("tls", "tls", "*", 8883), Methods: []string{"file", "users"}, Certificate: chain,
						BindsClientID: true,
					},
					{Listener: listener("lan", "ws", "fd00::7", 80), Methods: []string{"users"}},
					{Listener: listener("quic", "quic", "*", 14567), Methods: []string{"users"}, Certificate: chain},
				}
			}
		})
		b.post("/login", url.Values{"name": {"bob"}, "password": {"bob"}})

		// The console's address is not in the certificate.
		b.expectWords("/connect", "mqtt://localhost:1883 only from the broker's machine anonymous", "ws://[fd00::7]:80",
			"mqtts://mqtt.example.com:8883 password file, stored users", "Used by tls, quic", "mosquitto_pub -h mqtt.example.com -p 8883",
			"Save the certificate of the issuer", "!Download")
		b.expectWords("/connect?listener=tcp", "mosquitto_sub -h localhost -p 1883", "!PASSWORD", "!--cafile")
		b.expectWords("/connect?listener=lan", `transport="websockets"`, "!mosquitto_sub")
		b.expectWords("/connect?host=alias", "The certificate is not valid for alias", "--host alias")
		b.expectWords("/connect?host=-x", "The host must be a name", "!-h -x")
		b.expectWords("/connect?user="+url.QueryEscape(`a'"$(b)`), `-u 'a'\''"$(b)'`, `username: "a'\"$(b)",`, `client_id="a'\"$(b)"`)

		// Only the CA that has issued the certificate is offered, and nothing else from its file.
		const key = "-----BEGIN PRIVATE KEY-----\nc2VjcmV0\n-----END PRIVATE KEY-----\n"
		for content, want := range map[string]string{ca + key: ca, certtest.PEM(certtest.Root(t, "other")): "", key: ""} {
			testutil.Must(t, os.WriteFile(filepath.Join(dir, certs.InitCAFile), []byte(content), 0o600))
			status, _, body := b.get("/connect/ca.crt")
			_, _, page := b.get("/connect")
			if isOffered := want != ""; (status == http.StatusOK) != isOffered || (isOffered && body != want) ||
				strings.Contains(page, "Download ca.crt") != isOffered {
				t.Errorf("with the file %q: %d %.300q", content, status, body)
			}
		}
	})
}
