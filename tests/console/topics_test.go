//go:build long

package console_test

import (
	"fmt"
	"math"
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const climate = "home/kitchen/climate"

// populateTopics publishes a small home, a fleet, and some hostile names and payloads.
func (br *browser) populateTopics() *mqtttest.Client {
	br.t.Helper()
	c := br.client("publisher")
	for i := range 40 {
		p := c.Message(climate, fmt.Sprintf(`{"celsius":%.1f,"humidity":%d,"battery":{"percent":87,"low":false},"room":"kitchen"}`,
			21+2*math.Sin(float64(i)/5), 40+i/3), 1)
		p.Retain, p.ContentType, p.ResponseTopic, p.CorrelationData = true, []byte("application/json"), []byte("home/replies"), []byte{1, 2}
		p.User = []mqtt.UserProperty{{Key: []byte("firmware"), Value: []byte("2.4.1")}}
		c.PublishPacket(p)
	}
	c.Publish("home/kitchen/light", "on", 0)
	c.Publish("home/hall/camera", "\xff\xd8\xff\xe0"+strings.Repeat("\x00\x10JFIF", 2000), 1)
	for i := range 130 {
		c.PublishRetained(fmt.Sprintf("fleet/pump-%d/state", i), "running", 1)
	}
	for i := range 2 {
		p := c.Message("odd/"+evil, fmt.Sprintf(`{%q:%d,"text":"</pre><script>alert(%d)</script>\u202e"}`, evil, i, i), 1)
		p.ContentType, p.User = []byte(evil), []mqtt.UserProperty{{Key: []byte(evil), Value: []byte(evil)}}
		c.PublishPacket(p)
	}
	c.Publish("odd/"+strings.Repeat("long", 200), strings.Repeat("W", 300_000), 1)
	c.Publish("odd//\u202egnp.exe ", evil, 1)
	return c
}

// click clicks the first link or button whose text or label contains the given text. It runs as one
// script, so a refresh of the page cannot remove the element halfway.
func (br *browser) click(text string) {
	br.t.Helper()
	br.waitUntil(fmt.Sprintf(`[...document.querySelectorAll("main a, main button")]
		.filter((e) => (e.ariaLabel ?? e.textContent).includes(%q)).slice(0, 1).map((e) => e.click()).length > 0`, text))
}

// enter types text into a form field. A script focuses the field, because the driver's node IDs
// become invalid when a page finishes loading.
func (br *browser) enter(field, text string) {
	br.t.Helper()
	br.waitUntil(fmt.Sprintf(`document.readyState === "complete" &&
		[...document.querySelectorAll('main [name=%q]')].some((e) => (e.focus(), e === document.activeElement))`, field))
	br.do(chromedp.KeyEvent(text))
}

// waitUntil waits until a JavaScript expression is true.
func (br *browser) waitUntil(expression string) {
	br.t.Helper()
	testutil.Eventually(br.t, expression, func() bool {
		is, err := chromedp.Run(br.ctx, chromedp.Evaluate[bool](expression))
		return err == nil && is
	})
}

// An operator expands the tree, opens a topic, plots a field, and pauses the live view.
func TestTopicFlow(t *testing.T) {
	br := startBrowser(t, nil)
	c := br.populateTopics()
	br.open("/topics")
	br.click("Topics below home")
	br.waitUntil(`!document.querySelector(".tree").innerText.includes("kitchen")`)
	br.click("Topics below home")
	br.click("Topics below home/kitchen")
	br.waitUntil(`document.querySelector(".tree").innerText.includes("light")`)
	c.Publish("home/kitchen/light", "dimmed", 0)
	br.waitForText("dimmed") // the branches stay expanded when the page refreshes

	br.click("climate")
	br.waitForText(`"percent": 87`)
	br.waitForText("firmware = 2.4.1")
	// The tree is beside the value and the plot, and has not changed.
	br.waitUntil(`((tree, plot) => tree.right < plot.left && plot.bottom <= innerHeight)(
		document.querySelector(".tree").getBoundingClientRect(), document.querySelector("figure").getBoundingClientRect())`)
	br.waitForText("dimmed")
	br.click("humidity")
	br.waitUntil(`document.querySelector(".u-legend")?.innerText.includes("humidity")`)
	c.Publish(climate, `{"celsius":30,"humidity":77}`, 0)
	br.waitUntil(`document.querySelector(".u-legend").innerText.includes("77")`)
	br.waitUntil(`[...document.querySelectorAll(".diff ins")].map((e) => e.innerText).join() === "30,77"`)

	br.click("Pause")
	c.Publish(climate, `{"celsius":"while paused"}`, 1)
	br.waitUntil(`(window.refreshed ??= (refresh().then(() => (window.refreshed = true)), false))`)
	if get(br, chromedp.Evaluate[bool](`document.body.innerText.includes("while paused")`)) {
		t.Error("the paused page has changed")
	}
	br.click("Resume")
	br.waitForText("while paused")
	br.checkNoViolations()
}

// A search leads to a branch, and clearing the branch asks first.
func TestClearBranch(t *testing.T) {
	br := startBrowser(t, nil)
	br.populateTopics()
	br.open("/topics")
	br.enter("search", "PUMP state\r")
	br.waitForText("130 matching topics")
	br.open("/topics?branch=fleet/")
	br.click("Next page")
	br.waitForText("pump-129")
	br.click("Clear retained messages")
	br.waitForText("Clear 130 retained messages?")
	br.click("Clear 130 messages")
	br.waitForText("No retained messages.")
	br.open("/topics?branch=fleet/")
	br.waitForText("No topics here yet.")
	br.checkNoViolations()
}

// The topic pages escape hostile names and payloads, and fit their window in every layout.
func TestTopicPages(t *testing.T) {
	br := startBrowser(t, nil)
	br.populateTopics()
	br.checkPages(map[string]string{
		"tree":    "/topics?open=home/&open=home/kitchen/&open=home/hall/&open=odd/&open=odd//",
		"topic":   "/topics?filter=" + climate,
		"hostile": "/topics?filter=" + url.QueryEscape("odd/"+evil),
		"long":    "/topics?filter=odd/" + strings.Repeat("long", 200),
		"binary":  "/topics?filter=home/hall/camera",
		"watch":   "/topics?filter=%23",
		"clear":   "/retained/clear?filter=fleet/%23",
	})
}
