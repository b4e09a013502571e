//go:build long

package console_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const oddUser = "00:1a/b,c+d " + evil

// connectWithShownPassword connects with the password on the page, and then reloads the page.
func (br *browser) connectWithShownPassword(id string) *mqtttest.Client {
	br.t.Helper()
	br.waitForText("Copy the password now")
	password := get(br, chromedp.Evaluate[string](`document.getElementById("password").innerText`))
	c := mqtttest.Connect(br.t, br.mqtt, mqtttest.Hello(id, func(p *mqtt.Connect) {
		p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte(oddUser), true, []byte(password)
	}))
	br.checkLayouts("password")
	br.do(chromedp.Reload())
	br.waitForText("This form was already submitted")
	c.Ping()
	return c
}

// A provisioner adds a device, finds it, rotates its password and deletes it.
func TestProvisioning(t *testing.T) {
	accounts := filepath.Join(t.TempDir(), "console-users")
	hash, err := auth.HashPassword("pw", 101)
	testutil.Must(t, err)
	testutil.Must(t, os.WriteFile(accounts, []byte("factory:"+hash+":provisioner\n"), 0o600))
	br := startBrowser(t, map[string]string{"login": "users", "consoleUsers": accounts, "consoleAddress": "127.0.0.1"})
	br.sections = 1
	br.open("/")
	br.enter("name", "factory")
	br.enter("password", "pw\r")
	br.waitForText("0 MQTT users")
	br.enter("username", "0-first\r")
	br.waitForText("Add this user?")
	br.enter("password", "chosen\r")
	br.waitForText("The user was added.")
	br.enter("username", oddUser+"\r")
	br.click("Add user")
	old := br.connectWithShownPassword("old")

	find := func() {
		br.open("/users")
		br.enter("search", "c+d <\r")
		br.waitUntil(`document.querySelectorAll("tbody tr").length === 1`)
	}
	find()
	br.checkLayouts("users")
	br.click("Rotate…")
	br.waitForText("The user already exists")
	br.checkLayouts("rotate")
	br.click("Rotate password")
	current := br.connectWithShownPassword("current")
	mqtttest.Await[mqtt.Disconnect](old)

	find()
	br.click("Delete…")
	br.waitForText("Delete this user?")
	current.Ping()
	br.click("Delete user")
	br.waitForText("The user was deleted.")
	mqtttest.Await[mqtt.Disconnect](current)
	br.checkNoViolations()
}
