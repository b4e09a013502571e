package node_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func asPump(password string) mqtttest.Option {
	return func(c *mqtt.Connect) {
		c.HasUsername, c.Username, c.HasPassword, c.Password = true, []byte("pump"), true, []byte(password)
	}
}

func TestOldPasswordsInACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t, "login=users,anonymous")
		n := c.nodes[0]
		n.expectResponse(`alice POST /api/v1/users/add {"username":"pump","password":"first"}`, `"created"`)
		c.nodes[1].expectResponse(`alice POST /api/v1/users/add {"username":"pump"}`, `"exists"`, "!password")
		time.Sleep(3 * time.Second)
		var old []*mqtttest.Client
		for i, at := range c.nodes {
			old = append(old, at.Connect(fmt.Sprint("old-", i), asPump("first")))
		}
		n.expectResponse(`alice POST /api/v1/users {"username":"pump","password":"second","keepOldSeconds":3600}`, `"replaced"`)
		n.expectOutput("clients --old-password", "(?s)old-0.*old-1.*old-2", "!note")
		updated := c.nodes[2].Connect("updated", asPump("second"))
		n.expectOutput("clients --old-password --sort newest", "old-2", "!updated")
		n.expectOutput("clients show old-2", "Password +old")
		n.expectOutput("clients show updated", "!Password")
		n.expectResponse("bob GET /api/v1/user?username=pump", `"count":3`, `"complete":true`)
		n.expectResponse("bob GET /clients?oldPassword=true", "3 matching", "!updated")

		c.lost.Store(regexp.MustCompile(`"id":"old-2"`))
		n.expectOutput("clients --old-password", "old-1", "!old-2", `mqtt-2 \S+ are not listed, and may still use an old password`)
		n.expectResponse("bob GET /api/v1/user?username=pump", `"count":2`, `"complete":false`)
		c.lost.Store(nil)

		c.nodes[1].expectResponse(`alice POST /api/v1/users/end-old {"usernames":["pump"]}`, `"ended":1`)
		for _, client := range old {
			client.ReadToEnd()
		}
		updated.Ping()
	})
}

func TestEditOfOverriddenLineIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hash, err := auth.HashPassword("leaked", 1)
		testutil.Must(t, err)
		file := filepath.Join(t.TempDir(), "passwords")
		testutil.Must(t, os.WriteFile(file, []byte("pump:"+hash+"\nvalve:"+hash+"\n"), 0o600))
		n := simulate(t, "login=file,users", "passwordFile="+file)
		_, err = n.admin().ImportUsers(t.Context(), strings.NewReader("pump:"+hash), func(transfer.UsersReport) error { return nil })
		testutil.Must(t, err)

		testutil.Must(t, os.WriteFile(file, []byte("other:"+hash+"\n"), 0o600))
		testutil.Eventually(t, "the log names only the stored user", func() bool {
			return regexp.MustCompile(`a stored user decides instead .* users=pump `).MatchString(n.Log())
		})
	})
}
