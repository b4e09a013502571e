package node_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// startWithACL returns a node, and a function that replaces its ACL file and waits for the reload.
func startWithACL(t *testing.T, text string) (n *operatedNode, edit func(string)) {
	path := filepath.Join(t.TempDir(), "acl")
	testutil.Must(t, os.WriteFile(path, []byte(text), 0o600))
	n = &operatedNode{
		simulate(t, "aclFile="+path, "consolePort=9100", "consoleAddress=127.0.0.1", consoleUsersSetting(t)), "127.0.0.1:9100",
	}
	return n, func(text string) {
		testutil.Must(t, os.WriteFile(path, []byte(text), 0o600))
		time.Sleep(10 * time.Second)
	}
}

func TestReloadKeepsRulesAfterFailedDeny(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, edit := startWithACL(t, "topic #\ntopic deny vault/#\n")
		edit("topic #\ntopic deny vault/*\n")
		n.expectOutput("status", "acl:2", "topic deny vault/#")
		c := n.Connect("c")
		c.MustSend(c.Message("vault/key", "x", 1))
		c.ExpectCode(mqtt.PUBACK, mqtt.NotAuthorized)
	})
}

func TestDiagnosesNameTheMissingGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const open, closing, grant = "topic jobs/#\n", "user app\ntopic read $share/#\n", "topic read $share/g/jobs/#"
		const grantPattern = `topic read \$share/g/jobs/#`
		n, edit := startWithACL(t, open)
		worker := n.Connect("worker", mqtttest.Persistent)
		worker.Subscribe("$share/g/jobs/#", 1)
		edit(open + closing)
		n.Connect("boss").Publish("jobs/1", "first", 1)
		n.expectOutput("status", "keeps its backlog", grantPattern)
		n.expectOutput("explain jobs/1 --client worker", "not allowed to join", grantPattern)

		late := n.Connect("late")
		late.TrySubscribe(1, "$share/g/jobs/#")
		n.expectOutput("explain jobs/1 --client late", grantPattern)
		late.MustSend(&mqtt.Subscribe{
			PacketID: 9, Filters: []mqtt.SubscribeFilter{{Filter: []byte("jobs/#"), QoS: 1}},
			User: []mqtt.UserProperty{{Key: []byte("rocketmqtt-from"), Value: []byte("1h")}},
		})
		late.Next()
		n.expectOutput("explain jobs/1 --client late", "may not replay", `topic read \$replay/jobs/#`)

		edit(open + grant + "\n" + closing)
		worker.ReceiveMessage("jobs/1", "first", 1)
	})
}

func TestCheckNamesTheMissingGrant(t *testing.T) {
	path := filepath.Join(t.TempDir(), "acl")
	testutil.Must(t, os.WriteFile(path, []byte("pattern d/%u/#\nuser app\ntopic #\ntopic read $share/#\n"), 0o600))
	cfg := nodetest.Config(t, "", "aclFile="+path)
	for question, want := range map[string]string{
		"app $replay/d/#":  "replay    yes, acl:3",
		"u $replay/d/u/#":  `replay    no, because no rule matches; add "topic read $replay/d/u/#" to the ACL file, below "user u"`,
		"u $share/g/d/u/#": `subscribe no, because no rule matches; add "topic read $share/g/d/u/#" to the ACL file, below "user u"`,
	} {
		user, name, _ := strings.Cut(question, " ")
		if got, err := node.ExplainPermissions(cfg, "", "c", user, name); err != nil || strings.Join(got, "\n") != want {
			t.Errorf("%s: got %q, %v; want %q", question, got, err, want)
		}
	}
}
