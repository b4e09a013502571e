//go:build long

package console_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
)

// An operator finds a stuck member of a group and a failing webhook, and opens the manual.
func TestWaitingWork(t *testing.T) {
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "the database is locked: "+evil, http.StatusInternalServerError)
	}))
	t.Cleanup(app.Close)
	br := startBrowser(t, map[string]string{
		"webhook.app.url": app.URL, "webhook.app.topics": "jobs/#", "orderedGroups": "workers",
		"bridge.cloud.address": porttest.Addr(t), "bridge.cloud.topics": "jobs/# out 1",
	})
	br.client("worker-3", "$share/workers/jobs/#").Disconnect()
	br.client("worker-2", "$share/workers/jobs/#")
	source := br.client(evil, "$share/audit/"+evil)
	br.open("/groups")
	for range 30 {
		source.Publish("jobs/7", "x", 1)
	}
	br.client("worker-1", "$share/workers/jobs/#")
	br.waitForText("worker-1\tonline\t0") // the page refreshes by itself
	br.waitForText("worker-2\tonline\t20")
	br.waitForText("3 members, 2 connected, 20 unacknowledged, a lag of 30 messages.")
	br.client("worker-4", "$share/dead/jobs/#").Disconnect()
	br.waitForText("1 member, 0 connected, 0 unacknowledged, no lag.")
	source.Publish("jobs/7", "x", 1)
	br.waitForText("1 member, 0 connected, 0 unacknowledged, a lag of 1 message.")
	br.checkLayouts("groups")

	br.open("/bridges")
	br.waitUntil(`document.querySelectorAll(".state.ill").length === 2`)
	br.waitForText("the database is locked: " + evil)
	br.checkLayouts("bridges")
	br.open("/clients")
	br.waitForText("5 clients.") // neither the bridge nor the webhook
	br.checkLayouts("clients")
	br.do(chromedp.EmulateViewport(768, 800))
	br.checkWidth("clients on a tablet")

	br.open("/")
	br.waitForText("Webhook app is down")
	br.waitForText("the database is locked: " + evil)
	br.checkLayouts("problems")
	br.waitUntil(`(document.querySelector('.problem a[href^="/docs/guides/webhooks.md"]').click(), true)`)
	br.waitForText("A webhook posts MQTT messages to an HTTP server")
	br.checkLayouts("manual")
	br.checkNoViolations()
}
