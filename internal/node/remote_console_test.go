//go:build slow || long || race

package node_test

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Any node's console shows the devices and the problems of the others, and does not count a bridge
// as a device.
func TestConsoleCoversTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		acl := certtest.Write(t, t.TempDir(), "acl", "user pump\ntopic fleet/7/#\n")
		c := startOperatedCluster(t, "login=users", "aclFile="+acl,
			"webhook.alarms.url=http://127.0.0.1:9", "webhook.alarms.topics=fleet/7/alarm")
		a, b := c.nodes[0], c.nodes[1]
		_, err := a.admin().SetUsers(t.Context(), []users.Change{{Name: "pump", Password: "right"}, {Name: "meter", Password: "right"}})
		testutil.Must(t, err)
		time.Sleep(3 * time.Second)

		pump := b.Connect("pump-7", withPassword("pump", "right"))
		for range 19 {
			pump.Publish("fleet/7/alarm", "x", 1)
		}
		for range 15 {
			meter := c.nodes[2].Dial(mqtt.V5)
			meter.MustSend(mqtttest.Hello("meter-1", withPassword("meter", "wrong")))
			meter.ReadToEnd()
			time.Sleep(2 * time.Second)
		}

		for _, n := range c.nodes {
			n.expectResponse("alice GET /", "The cluster needs attention", `state=connected">1<`, ">0 offline with", `"label":"Devices","values":\[[\d,]*1,1\]`,
				`href="/bridges">19<`, `"label":"Lag","values":\[[\d,]*19,19\]`, `>Webhook alarms</a> is down, with a lag of 19`,
				`href="/client\?id=meter-1"`, `href="/users/set\?username=meter&keep=604800">Set a new password`, "!bridge/")
			n.expectResponse("bob GET /clients?state=connected", "1 matching client", "!bridge")
		}
		a.expectResponse("bob GET /users", ">online<", ">refused<", "!not covered")
		a.expectResponse("bob GET /users?state=refused", ">meter<", "!>pump<")
		a.expectResponse("bob GET /client?user=pump", ">pump-7<", "mqtt-1", "Any other topic", "!next connection", "!>meter")
		a.expectResponse("bob GET /client?user=meter", "was refused", "!>pump")

		// A node that gives no answer is named.
		c.lost.Store(regexp.MustCompile(`users\.presence`))
		a.expectResponse("bob GET /users", "^200", "mqtt-1 .* is not covered")
		a.expectResponse("bob GET /client?user=pump", "^200", `mqtt-1 .* is not covered.*<div class="cards">`)
	})
}

func TestConsoleImportsUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startOperated(t)
		upload := func(user, file string, patterns ...string) {
			t.Helper()
			body := "--x\r\nContent-Disposition: form-data; name=file; filename=a.csv\r\n\r\n" + file + "\r\n--x--\r\n"
			n.expectResponseTo(user, http.MethodPost, "/users/import", "multipart/form-data; boundary=x", body, patterns...)
		}

		upload("bob", "username,password\npump,a\n", "^403")
		upload("alice", "username,password\npump,a\nmeter\n", "^400", "line 3")
		n.expectResponse("alice POST /users/import", "^400", "has no file")
		n.expectResponse("alice GET /users", "0 MQTT users")

		// Other forms are limited to 4 MiB.
		upload("alice", "username,password,note\npump,a,\nmeter,b,"+strings.Repeat("\n", 5<<20), "Imported 2 users", "2 created",
			"columns: note")
		n.Connect("meter", withPassword("meter", "b")).Ping()
	})
}
