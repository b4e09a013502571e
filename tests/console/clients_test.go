//go:build long

package console_test

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// fill sets the value of a form field.
func (br *browser) fill(selector, value string) {
	br.t.Helper()
	br.waitUntil(fmt.Sprintf(`(document.querySelector(%q).value = %q, true)`, selector, value))
}

// waitForRow waits until the first row of a table contains all the given texts.
func (br *browser) waitForRow(body string, texts ...string) {
	br.t.Helper()
	for _, text := range texts {
		br.waitUntil(fmt.Sprintf(`document.querySelector(%q).rows[0].innerText.includes(%q)`, body, text))
	}
}

// An operator sorts and filters the clients, reads a backlog, and deletes the session.
func TestClientFlow(t *testing.T) {
	br := startBrowser(t, map[string]string{"delayedPublish": "true"})
	br.populate()
	br.open("/clients")
	br.click("Lag")
	br.waitForRow(".clients tbody", "archive-1")
	br.fill(`[name="state"]`, "offline")
	br.fill(`[name="subscription"]`, "fleet/3/set")
	br.click("Search")
	br.waitForText("1 matching client.")
	br.click("pump-3")
	br.waitForText("3 messages pending")
	br.waitForText(evil)
	br.client("sender").Publish("fleet/3/set", "one more", 1)
	br.waitForText("4 messages pending")
	br.click("Delete session…")
	br.click("Go back")
	br.waitForText("4 messages pending")
	br.click("Delete session…")
	br.waitForText("Delete this session?")
	br.click("Delete session")
	br.waitForText("The session was deleted.")

	br.open("/activity?client=flapper")
	br.waitForText("Disconnected ×9")
	br.open("/delayed")
	br.click("Cancel…")
	br.click("Cancel message")
	br.waitForText("2 messages pending")
	br.click("Cancel all")
	br.click("Cancel 2 messages")
	br.waitForText("0 messages pending")
	br.checkNoViolations()
}

// A ban applies to exactly the client whose page it came from, and can be lifted.
func TestBanFlow(t *testing.T) {
	const id = evil + " &a=+%41:/#"
	br := startBrowser(t, nil)
	c := br.client(id)
	br.open("/client?id=" + url.QueryEscape(id))
	br.click("Ban…")
	br.waitForText("Add this ban?")
	br.fill(`[name="reason"]`, "stolen")
	c.Ping() // nothing has happened yet
	br.click("Ban")
	br.waitForText("The ban was added.")
	br.waitForRow(".list tbody", id, "stolen")
	mqtttest.Await[mqtt.Disconnect](c)
	if _, _, err := mqtttest.Open(br.mqtt, mqtttest.Hello(id)); !mqtttest.IsRefused(err, mqtt.Banned) {
		t.Errorf("while banned: %v", err)
	}
	br.click("Lift…")
	br.click("Lift ban")
	br.waitForText("No client, user or address is banned.")
	br.client(id).Ping()
	br.checkNoViolations()
}

// The page of bridges counts what a bridge has forwarded.
func TestBridgePage(t *testing.T) {
	remote, err := rocketmqtt.Start(t.Context(), rocketmqtt.Options{})
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, remote.Close()) })
	br := startBrowser(t, map[string]string{"bridge.cloud.address": remote.Addr(), "bridge.cloud.topics": "site/# out 1"})
	br.open("/bridges")
	br.waitUntil(`document.querySelector(".state").innerText === "connected"`)
	c := br.client("sensor")
	for _, name := range []string{"site/1", "site/2", "local", "site/3"} {
		c.Publish(name, "x", 1)
	}
	br.waitForText("3 out, 0 in")
	br.checkNoViolations()
}

// The test client reports what the broker answered, and nothing else.
func TestTestClient(t *testing.T) {
	acl := filepath.Join(t.TempDir(), "acl")
	testutil.Must(t, os.WriteFile(acl, []byte("topic fleet/#\n"), 0o600))
	br := startBrowser(t, map[string]string{"aclFile": acl, "consolePassword": "secret", "consoleAddress": "127.0.0.1"})
	br.open("/try")
	br.enter("name", "admin")
	br.enter("password", "secret\r")
	br.waitForText("not connected")
	br.waitUntil(`document.querySelector('[name="id"]').value !== ""`)
	br.fill(`[name="id"]`, "page")
	br.click("Connect")
	br.waitForRow("#try-results", "Connected: 0x00 Success")
	br.fill(`[name="filter"]`, "fleet/#")
	br.click("Subscribe")
	br.waitForRow("#try-results", "Subscribed: 0x01 Granted QoS 1")

	pump := mqtttest.Connect(t, br.mqtt, mqtttest.Hello("pump-7"))
	pump.Publish("fleet/7/image", "\xff"+strings.Repeat("x", 200_000), 1)
	br.waitForRow("#try-messages", "hex ff78", "200,001 bytes")
	p := pump.Message("fleet/"+evil, evil+"\u202e", 2)
	p.User = []mqtt.UserProperty{{Key: []byte("note"), Value: []byte(evil)}}
	pump.PublishPacket(p)
	br.waitForRow("#try-messages", evil+`\u202E`, "User Property: note = "+evil)

	pump.Subscribe("fleet/7/set", 2)
	br.fill(`[name="payload"]`, "on")
	for _, c := range []struct{ topic, qos, want string }{
		{"fleet/7/set", "2", "Acknowledged: 0x00 Success"},
		{"secret", "1", "Refused: 0x87 Not authorized"},
		{"secret", "2", "Refused: 0x87 Not authorized"},
		{"secret", "0", "Sent, but not confirmed"},
	} {
		br.fill(`[name="topic"]`, c.topic)
		br.fill(`#try-publish [name="qos"]`, c.qos)
		br.click("Publish")
		br.waitForRow("#try-results", c.topic+", QoS "+c.qos, c.want)
	}
	pump.ReceiveMessage("fleet/7/set", "on", 2)
	br.click("Unsubscribe")
	br.waitForRow("#try-results", "Unsubscribed: 0x00 Success")

	mqtttest.Connect(t, br.mqtt, mqtttest.Hello("page"))
	br.waitForRow("#try-results", "Disconnected by the broker: 0x8E Session taken over")
	// the reason string
	br.waitUntil(`document.querySelector("#try-results").rows[0].querySelector("small").innerText !== ""`)
	br.waitForText("not connected")
	br.checkLayouts("try")
	br.checkNoViolations()
}
