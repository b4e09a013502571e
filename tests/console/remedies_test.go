//go:build long

package console_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

func loginAs(user, password string) *mqtt.Connect {
	return mqtttest.Hello(user+"-id", func(p *mqtt.Connect) {
		p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte(user), true, []byte(password)
	})
}

// keepTrying makes a device fail often enough to be a problem.
func (br *browser) keepTrying(hello *mqtt.Connect, want mqtt.ReasonCode) {
	br.t.Helper()
	for range 10 {
		if _, _, err := mqtttest.Open(br.mqtt, hello); !mqtttest.IsRefused(err, want) {
			br.t.Fatalf("%s: got %v, want %v", hello.ClientID, err, want)
		}
	}
}

// followRemedy goes from the overview to a device, to its remedy, and confirms that: three clicks.
func (br *browser) followRemedy(device, remedy, confirmation string) {
	br.t.Helper()
	br.open("/")
	br.waitUntil(fmt.Sprintf(`[...document.querySelectorAll(".problem a")].some((a) => a.textContent === %q && (a.click(), true))`, device))
	br.waitUntil(fmt.Sprintf(`document.querySelector("h1").textContent === %q`, device))
	br.click(remedy)
	br.waitUntil(`document.querySelector(".question") !== null`)
	br.click(confirmation)
}

// importUsers uploads a file.
func (br *browser) importUsers(content string) {
	br.t.Helper()
	br.open("/users")
	br.click("Import a file…")
	br.waitUntil(fmt.Sprintf(`((input, files) => {
		files.items.add(new File([%q + "\n".repeat(2e6)], "users.csv"));
		input.files = files.files;
		return true;
	})(document.querySelector("[type=file]"), new DataTransfer())`, content))
	br.click("Import")
}

// An operator gets from each problem to its device and its remedy in three clicks, both directly
// and through nginx, with the configuration from the manual.
func TestRemedies(t *testing.T) {
	routes := map[string]func(*testing.T) *browser{
		"direct": startSecuredBrowser, "nginx": startBehindNginx, "nginx without TLS": startBehindPlainNginx,
	}
	for route, start := range routes {
		t.Run(route, func(t *testing.T) {
			br := start(t)
			br.logIn()
			br.waitForText("No device is connected")
			br.importUsers("username,password\nmeter,right\ncamera,right\nhistorian,right\n")
			br.waitForText("Imported 3 users")

			for _, c := range [][3]string{{"meter", "Set a new password…", "Rotate password"}, {"new", "Add this user…", "Add user"}} {
				br.keepTrying(loginAs(c[0], "wrong"), mqtt.BadUserNameOrPassword)
				br.followRemedy(c[0]+"-id", c[1], c[2])
				br.waitForText("Copy the password now")
				mqtttest.Connect(t, br.mqtt, loginAs(c[0], get(br, chromedp.Evaluate[string](`document.getElementById("password").innerText`))))
			}

			br.open("/client?user=camera")
			br.click("Ban…")
			br.waitForText("Add this ban?")
			br.click("Ban")
			br.waitForText("The ban was added.")
			br.keepTrying(loginAs("camera", "right"), mqtt.Banned)
			br.open("/users")
			br.waitForText("camera\tbanned")
			br.checkLayouts("users")
			br.open("/")
			br.waitForText("The broker is healthy")
			br.open("/client?user=camera")
			br.click("Lift the ban…")
			br.waitForText("without a note")
			br.click("Lift ban")
			br.waitForText("The ban was lifted.")

			br.checkStalledSubscriber(mqtttest.Connect(t, br.mqtt, loginAs("camera", "right")))
			br.open("/")
			br.waitForText("The broker is healthy")
			br.checkScripts()
			br.checkNoViolations()
		})
	}
}

func (br *browser) checkStalledSubscriber(publisher *mqtttest.Client) {
	br.t.Helper()
	hello := loginAs("historian", "right")
	hello.ReceiveMaximum = 1
	stalled := mqtttest.Connect(br.t, br.mqtt, hello)
	stalled.Subscribe("plant/#", 1)
	for i := range 30 {
		publisher.Publish("plant/level", fmt.Sprint(i), 1)
	}

	br.open("/")
	br.waitForText("Lag of")
	br.waitForText("is stalled")
	br.checkLayouts("problem")
	br.followRemedy("historian-id", "Disconnect…", "Disconnect")
	br.waitForText("The client was disconnected.")
	mqtttest.Await[mqtt.Disconnect](stalled)
}

// checkScripts uses the parts that make their own requests, or that depend on the origin.
func (br *browser) checkScripts() {
	br.t.Helper()
	br.open("/try")
	br.waitUntil(`document.querySelector('[name="id"]').value !== ""`)
	br.enter("user", "camera")
	br.enter("password", "right\r")
	br.waitForRow("#try-results", "Connected: 0x00 Success")

	br.open("/topics")
	br.click("level")
	br.waitUntil(`document.querySelector("#payload").innerText === "29" && !!document.querySelector("time-chart canvas")`)

	br.open("/connect?user=camera")
	br.waitUntil(`(document.querySelector('[data-copy="example-mosquitto"]').focus(), document.activeElement.matches("button"))`)
	br.do(chromedp.KeyEvent("\r"))
	br.waitForText("Copied")
	if copied := get(br, chromedp.Evaluate[string](`getSelection().toString()`)); !strings.Contains(copied, "-u camera") {
		br.t.Errorf("copied %q", copied)
	}

	br.open("/storage")
	get(br, chromedp.Evaluate[bool](`fetch(document.querySelector("a[download]").href).then((r) => r.text()).then((t) => (window.backup = t)), true`))
	br.waitUntil(`window.backup?.includes("ustar") === true`)
}
