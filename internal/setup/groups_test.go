package setup

import (
	"fmt"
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

func TestOnlyAdmittedUsersJoinGroups(t *testing.T) {
	// The worker is admitted as the file's comment says.
	rules := fmt.Appendf(nil, aclTemplate, "app")
	for line := range strings.Lines(aclTemplate) {
		if example, found := strings.CutPrefix(line, "#   "); found {
			rules = append(rules, example...)
		}
	}
	hash, err := auth.HashPassword("secret", 1)
	testutil.Must(t, err)
	dir, passwords := t.TempDir(), fmt.Appendf(nil, "app:%s\nworker:%[1]s\npump:%[1]s\n", hash)
	write(t, dir, []File{{Name: ACLFile, Content: rules}, {Name: PasswordFile, Content: passwords}})

	synctest.Test(t, func(t *testing.T) {
		n := nodetest.Start(t, nodetest.Config(t, "", "queuePrefix=true",
			"aclFile="+filepath.Join(dir, ACLFile), "passwordFile="+filepath.Join(dir, PasswordFile)), nodetest.Options{})
		connect := func(id, user string) *mqtttest.Client {
			return n.Connect(id, func(p *mqtt.Connect) {
				p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte(user), true, []byte("secret")
			})
		}

		const group = "$share/workers/devices/#"
		app, pump, wild := connect("app", "app"), connect("pump", "pump"), connect("+", "pump")
		for _, filter := range []string{group, "$share/g/#", "$share/devices/devices/pump/x", "$queue/devices/#", "$share/$queue/#"} {
			if pump.TrySubscribe(1, filter)[0] != mqtt.NotAuthorized || wild.TrySubscribe(1, filter)[0] != mqtt.NotAuthorized {
				t.Errorf("a device has joined %s", filter)
			}
			app.Subscribe(filter, 1)
			app.Unsubscribe(filter)
		}

		worker := connect("worker", "worker")
		worker.Subscribe(group, 1)
		pump.Publish("devices/pump/level", "7", 1)
		worker.ReceiveMessage("devices/pump/level", "7", 1)
	})
}
