//go:build long

package console_test

import (
	"fmt"
	"maps"
	"net/url"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// mainPages has the address of each entry of the menu, by name.
func mainPages() map[string]string {
	return map[string]string{
		"overview": "/", "clients": "/clients", "users": "/users", "bans": "/bans", "connect": "/connect",
		"topics": "/topics", "groups": "/groups", "bridges": "/bridges", "delayed": "/delayed",
		"activity": "/activity", "why": "/why", "follow": "/follow", "try": "/try",
		"storage": "/storage", "settings": "/settings", "manual": "/docs/README.md",
	}
}

func (br *browser) checkPages(pages map[string]string) {
	br.t.Helper()
	for _, name := range slices.Sorted(maps.Keys(pages)) {
		br.open(pages[name])
		br.checkLayouts(name)
		br.checkKeyboard(name)
	}
	br.checkNoViolations()
}

func TestEmptyBroker(t *testing.T) {
	br := startBrowser(t, nil)
	br.open("/")
	br.click("Connect a device")
	br.waitForText("mosquitto_pub -h localhost")
	br.checkPages(mainPages())
}

// Every page HTML-escapes client-supplied names, fits its window, is accessible, and loads nothing
// from other origins. The test covers a desktop and a phone, in light and dark.
func TestPages(t *testing.T) {
	br := startBrowser(t, map[string]string{
		"delayedPublish": "true", "bridge.cloud.address": porttest.Addr(t), "bridge.cloud.topics": "site/# out 1",
	})
	br.post("/follow", url.Values{"filter": {"#"}})
	br.populate()
	hostile, pages := url.QueryEscape(evil), mainPages()
	maps.Copy(pages, map[string]string{
		"clients":          "/clients?sort=lag",
		"clients-filtered": "/clients?address=" + hostile,
		"client-hostile":   "/client?id=" + hostile,
		"client-banned":    "/client?id=" + hostile + "2",
		"client-behind":    "/client?id=archive-1",
		"client-offline":   "/client?id=pump-3",
		"client-bridge":    "/client?id=$bridge/cloud",
		"client-unknown":   "/client?user=" + hostile,
		"delete":           "/client/delete?id=" + hostile,
		"ban":              "/bans/add?client=" + hostile,
		"rewind":           "/rewind?kind=session&name=" + hostile,
		"users":            "/users?search=" + hostile,
		"import":           "/users/import",
		"why":              "/why?client=archive-1&topic=fleet/1/set",
		"resources":        "/?charts=resources",
		"settings-search":  "/settings?search=certificate",
		"manual-page":      "/docs/operate/console.md",
		"manual-search":    "/docs/README.md?search=retained+message",
		"missing":          "/nowhere",
	})
	br.checkPages(pages)
	br.checkCharts()
}

// checkLayouts checks the current page in each layout, and takes its screenshots.
func (br *browser) checkLayouts(name string) {
	br.t.Helper()
	for device, width := range map[string]int64{"desktop": desktop, "phone": phone} {
		br.do(chromedp.EmulateViewport(width, 800))
		for _, scheme := range []string{"light", "dark"} {
			_, err := chromedp.Call(br.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
				Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}},
			})
			testutil.Must(br.t, err)
			br.waitUntil(`[...document.querySelectorAll("time-chart")].every((c) => c.querySelector(".u-wrap")?.clientWidth === c.clientWidth)`)
			br.checkWidth(name + " on a " + device)
			br.screenshot(name + "-" + device + "-" + scheme)
			// each layout and each set of colors once
			if (device == "desktop") == (scheme == "light") {
				br.checkAccessibility(name + " on a " + device)
			}
		}

		// The sections take one row.
		br.waitUntil(fmt.Sprintf(`((tops) => tops.length === %d && new Set(tops).size <= 1)(
			[...document.querySelectorAll(".sections a")].filter((a) => a.checkVisibility()).map((a) => a.offsetTop))`, br.sections))
	}
	if get(br, chromedp.Evaluate[bool](`!!document.querySelector('img[src="x"], main script:not([src])') || document.title === "owned"`)) {
		br.t.Errorf("%s: a client's text was interpreted as HTML", name)
	}
}

var readAxe = sync.OnceValues(func() ([]byte, error) { return os.ReadFile(".tools/node_modules/axe-core/axe.min.js") })

// checkAccessibility fails the test if axe-core finds a serious or critical violation.
func (br *browser) checkAccessibility(name string) {
	br.t.Helper()
	axe, err := readAxe()
	if err != nil {
		br.t.Fatalf("%v; install it with: make tools-long", err)
	}
	if !get(br, chromedp.Evaluate[bool](`"axe" in window`)) {
		get(br, chromedp.Evaluate[bool](string(axe)+";true"))
	}

	// A refresh would replace the elements during the check. Preloading fetches the stylesheets.
	get(br, chromedp.Evaluate[bool](`paused = true, window.found = null, axe.run({preload: false}).then(({violations}) => {
		paused = false;
		window.found = violations.filter((v) => ["serious", "critical"].includes(v.impact)).map((v) => v.id + ": " + v.nodes[0].html);
	}), true`))
	br.waitUntil(`window.found !== null`)
	for _, violation := range get(br, chromedp.Evaluate[[]string](`window.found`)) {
		br.t.Errorf("%s: %.300s", name, violation)
	}
}

// checkKeyboard presses Tab until it has passed all links and controls, and fails the test if it
// has missed one. Only the name of a branch may be missed, because its arrow does the same.
func (br *browser) checkKeyboard(name string) {
	br.t.Helper()
	br.do(chromedp.EmulateViewport(desktop, 800))
	stops := get(br, chromedp.Evaluate[int](`paused = true,
		window.missed = new Set([...document.querySelectorAll("a, button, input, select, textarea, summary, [tabindex]")]
			.filter((e) => e.checkVisibility() && !e.matches(":disabled, .branch, [type=radio]:not(:checked)"))),
		addEventListener("focusin", ({target}) => getComputedStyle(target).outlineStyle !== "none" && missed.delete(target)),
		missed.size`))
	for range stops {
		br.do(chromedp.KeyEvent("\t"))
	}
	for _, element := range get(br, chromedp.Evaluate[[]string](`[...missed].map((e) => e.outerHTML)`)) {
		br.t.Errorf("%s: the keyboard does not reach, or does not mark, %.200s", name, element)
	}
}

// checkCharts points at one chart of the overview, and reads the value at that time from another.
func (br *browser) checkCharts() {
	br.t.Helper()
	br.do(chromedp.EmulateViewport(desktop, 2000))
	br.open("/")
	br.waitUntil(`["received", "devices", "lag", "refused"].every((name) => document.querySelector("#chart-" + name + " canvas"))`)
	br.click("Resources")
	br.waitUntil(`(() => {
		const area = document.querySelector("#chart-cpu .u-over"), box = area.getBoundingClientRect();
		const chart = document.querySelector("#chart-memory"), data = JSON.parse(chart.dataset.chart);
		const time = new Date((data.times[0] + data.zoneOffset) * 1000).toISOString().slice(11, 19);
		area.dispatchEvent(new MouseEvent("mousemove", {clientX: box.left + 1, clientY: box.top + 20, movementX: 1}));
		return chart.innerText.includes(time + " " + data.zone) && chart.innerText.includes(data.series[0].values[0] + " MiB");
	})()`)
}
