package node_test

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestDenywriteAndDenyfilterAfterReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "acl")
		testutil.Must(t, os.WriteFile(path, []byte("pattern #\n"), 0o600))
		n := &operatedNode{simulate(t, "aclFile="+path, "queuePrefix=true", "delayedPublish=true",
			"consolePort=9100", "consoleAddress=127.0.0.1", consoleUsersSetting(t)), "127.0.0.1:9100"}
		online, offline := n.Connect("online"), n.Connect("offline", mqtttest.Persistent)
		online.Subscribe("#", 1)
		offline.Subscribe("#", 1)
		offline.Disconnect()
		c, dying := n.Connect("c"), n.Connect("dying", withRetainedWill("locks/will", 1))

		testutil.Must(t, os.WriteFile(path, []byte("pattern #\npattern denyfilter #\npattern denywrite locks/#\n"), 0o600))
		time.Sleep(5 * time.Second)
		for _, filter := range []string{"#", "$queue/#", "$share/g/#"} {
			if code := c.TrySubscribe(1, filter)[0]; code != mqtt.NotAuthorized {
				t.Errorf("%s gets %v", filter, code)
			}
		}
		n.expectOutput("explain --client c", "may not use this filter or group .*acl:2")

		c.Subscribe("+/#", 1)
		dying.Drop()
		for _, name := range []string{"locks/door", "$delayed/1/locks/door"} {
			c.MustSend(c.Message(name, "open", 1))
			c.ExpectCode(mqtt.PUBACK, mqtt.NotAuthorized)
		}
		n.Connect("switch").Publish("light", "on", 1)
		c.ReceiveMessage("light", "on", 1)

		for _, id := range []string{"online", "offline"} {
			n.expectOutput("explain light --client "+id, "not allowed to use the filter # .*acl:2")
		}
		for _, silent := range []*mqtttest.Client{online, n.Connect("offline", mqtttest.Persistent)} {
			silent.Subscribe("end", 1)
			n.Connect("switch").Publish("end", "", 1)
			silent.ReceiveMessage("end", "", 1)
		}
	})
}
