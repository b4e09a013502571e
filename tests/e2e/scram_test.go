//go:build mosquitto || long

package e2e

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/eclipse/paho.golang/paho"
	"github.com/xdg-go/scram"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// scramHandler responds to SCRAM challenges through the AuthHandler interface of Paho for Go.
type scramHandler struct {
	t            *testing.T
	conversation *scram.ClientConversation
}

// begin starts an authentication exchange and returns its first message.
func (h *scramHandler) begin(user, password string) []byte {
	h.t.Helper()
	c, err := scram.SHA256.NewClient(user, password, "")
	if err != nil {
		h.t.Fatal(err)
	}
	h.conversation = c.NewConversation()
	return h.step(nil)
}

func (h *scramHandler) step(challenge []byte) []byte {
	reply, err := h.conversation.Step(string(challenge))
	if err != nil {
		h.t.Error(err)
	}
	return []byte(reply)
}

// Authenticate responds to a challenge.
func (h *scramHandler) Authenticate(a *paho.Auth) *paho.Auth {
	return &paho.Auth{
		ReasonCode: byte(mqtt.ContinueAuthentication),
		Properties: &paho.AuthProperties{AuthMethod: auth.ScramSHA256, AuthData: h.step(a.Properties.AuthData)},
	}
}

// Authenticated does nothing.
func (h *scramHandler) Authenticated() {}

// A Paho for Go client authenticates with SCRAM-SHA-256, and re-authenticates while connected. Its
// password entry has the format of "rocketmqtt passwd --scram".
func TestPahoSCRAM(t *testing.T) {
	file := filepath.Join(t.TempDir(), "passwords")
	hash, err := auth.HashScram("s3cret", 4096)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte("alice:"+hash+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	b := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: []string{"bindAddress=127.0.0.1", "passwordFile=" + file}})
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	for password, want := range map[string]byte{"s3cret": 0, "S3cret": byte(mqtt.NotAuthorized)} {
		conn, err := net.Dial("tcp", b.TCP)
		if err != nil {
			t.Fatal(err)
		}
		h := &scramHandler{t: t}
		c := paho.NewClient(paho.ClientConfig{Conn: conn, AuthHandler: h})
		ack, err := c.Connect(ctx, &paho.Connect{
			ClientID: "paho", CleanStart: true, KeepAlive: 30,
			Properties: &paho.ConnectProperties{AuthMethod: auth.ScramSHA256, AuthData: h.begin("alice", password)},
		})
		if ack == nil || ack.ReasonCode != want {
			t.Fatalf("%s: %+v, %v", password, ack, err)
		}
		if want != 0 {
			continue
		}
		h.step(ack.Properties.AuthData)
		if !h.conversation.Valid() {
			t.Error("the broker has not proved that it knows the password")
		}
		again, err := c.Authenticate(ctx, &paho.Auth{
			ReasonCode: byte(mqtt.ReAuthenticate),
			Properties: &paho.AuthProperties{AuthMethod: auth.ScramSHA256, AuthData: h.begin("alice", "s3cret")},
		})
		if err != nil || !again.Success {
			t.Errorf("re-authentication failed: %+v, %v", again, err)
		}
		if err := c.Disconnect(&paho.Disconnect{}); err != nil {
			t.Error(err)
		}
	}
	if ok, printed := canPublish(t, b, "mqttv311", "-u", "alice", "-P", "s3cret"); !ok {
		t.Errorf("cannot connect with the plain password: %s", printed)
	}
}
