package node_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// signedFor sends the signature of a client ID, which need not be the client's own.
func signedFor(id, key string) mqtttest.Option {
	return func(p *mqtt.Connect) {
		p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte("fleet"), true, []byte(auth.Password(key, id))
	}
}

func (s *simulated) connectSigned(id, key string) *mqtttest.Client {
	s.t.Helper()
	return s.Connect(id, signedFor(id, key))
}

func (s *simulated) expectBadSignature(id string, signature mqtttest.Option) {
	s.t.Helper()
	c := s.Dial(mqtt.V5)
	c.MustSend(mqtttest.Hello(id, signature))
	if ack := mqtttest.Expect[mqtt.Connack](c); ack.Code != mqtt.BadUserNameOrPassword {
		s.t.Errorf("%s got %v", id, ack.Code)
	}
}

func TestSecretKeysReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		n := &simulated{t: t, harness: nodetest.Start(t, nodetest.Config(t, dir, "username=fleet", "secretKey=hush-1"), nodetest.Options{})}
		reload := func(settings string) { n.Reload(nodetest.Config(t, dir, strings.Fields(settings)...)) }
		expectRevoked := func(c *mqtttest.Client) {
			t.Helper()
			if d := mqtttest.Expect[mqtt.Disconnect](c); d.Code != mqtt.NotAuthorized {
				t.Errorf("a client without a valid key got %+v", d)
			}
		}
		early := n.connectSigned("early", "hush-1")
		n.expectBadSignature("updated", signedFor("updated", "hush-2"))
		n.expectBadSignature("keyless", signedFor("keyless", ""))

		reload("username=fleet secretKey=hush-2 previousSecretKey=hush-1")
		early.Ping()
		late, updated := n.connectSigned("late", "hush-1"), n.connectSigned("updated", "hush-2")

		reload("username=fleet secretKey=hush-2")
		expectRevoked(early)
		expectRevoked(late)
		updated.Ping()
		n.expectBadSignature("late", signedFor("late", "hush-1"))
		if log := n.Log(); strings.Contains(log, "needRestart") || strings.Contains(log, "hush") {
			t.Errorf("the log asks for a restart, or has a key:\n%s", log)
		}

		// The method needs a restart to go away, but its keys end at once.
		reload("login=users")
		expectRevoked(updated)
		n.expectBadSignature("updated", signedFor("updated", "hush-2"))
	})
}

func TestEveryNodeListsTheClientsOfThePreviousKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t, "username=fleet", "secretKey=hush-2", "previousSecretKey=hush-1")
		for i, n := range c.nodes {
			n.connectSigned(fmt.Sprint("stale-", i), "hush-1")
			n.connectSigned(fmt.Sprint("updated-", i), "hush-2")
		}
		for _, n := range c.nodes {
			const all = "(?s)stale-0.*stale-1.*stale-2"
			n.expectOutput("clients --old-password", all, "!updated", "!note")
			n.expectResponse("bob GET /api/v1/clients?oldPassword=true", all, "!updated-")
			n.expectResponse("bob GET /clients?oldPassword=true", all, "!updated-")
			n.expectOutput("settings", `previousSecretKey +--set +\*+`, "!hush")
		}
		if c.hasCarried("hush") {
			t.Error("a node has sent a key to the others")
		}
	})
}

func TestStaleSignaturesDoNotLockOutTheFleet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := simulate(t, "username=fleet", "secretKey=new", "maxFailedLogins=5")
		for i := range 20 {
			id, c := fmt.Sprint("stale-", i%3), n.Dial(mqtt.V5)
			c.MustSend(mqtttest.Hello(id, signedFor(id, "old")))
			synctest.Wait()
		}
		n.connectSigned("good", "new")
	})
}

// Without bindClientId, a device still cannot reach the topics that %c gives to another one.
func TestSignatureProvesItsClientID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		acl := filepath.Join(t.TempDir(), "acl")
		testutil.Must(t, os.WriteFile(acl, []byte("pattern readwrite devices/%c/#\n"), 0o600))
		n := simulate(t, "username=fleet", "secretKey=new", "previousSecretKey=old", "aclFile="+acl)
		for _, key := range []string{"new", "old"} {
			n.expectBadSignature("b", signedFor("a", key))
			n.expectBadSignature("", signedFor("", key))
		}

		a, b := n.connectSigned("a", "new"), n.connectSigned("b", "old")
		a.Subscribe("devices/#", 1)
		b.Subscribe("devices/#", 1)
		a.Publish("devices/b/open", "forged", 0)
		a.Publish("devices/a/state", "own", 0)
		a.ExpectMessage("devices/a/state", "own", 0)
		b.Publish("devices/b/state", "own", 0)
		b.ExpectMessage("devices/b/state", "own", 0)
	})
}
