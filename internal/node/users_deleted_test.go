package node_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestDeletedUserIsExplained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := simulate(t, "login=users")
		list := n.Node().Users()
		_, err := list.Set(t.Context(), []users.Change{{Name: "pump", Password: "secret"}})
		testutil.Must(t, err)
		_, err = list.Delete(t.Context(), []string{"pump"})
		testutil.Must(t, err)

		c := n.Dial(mqtt.V5)
		c.MustSend(mqtttest.Hello("pump", asPump("secret")))
		c.ReadToEnd()
		for _, want := range []string{
			`reason="wrong user name or password"`, `err="users: the user was deleted"`, `hint="an operator has deleted this user`,
		} {
			if !strings.Contains(n.Log(), want) {
				t.Errorf("want %s in the log:\n%s", want, n.Log())
			}
		}
	})
}
