//go:build long

// Package console_test drives the console of a real broker with Chromium. It is a separate module,
// because nothing else needs the browser driver.
//
// Run go test -artifacts to keep a screenshot of each page.
package console_test

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/rocketmqtt/rocketmqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// timeout limits the browser session of each test.
const timeout = 8 * time.Minute

// The widths of the windows.
const desktop, phone = 1366, 390

// evil is an HTML injection that tests use as a client ID, topic and payload.
const evil = `<img src=x onerror=document.title='owned'>`

// browser is a Chromium instance that is pointed at the console of a broker.
type browser struct {
	t          *testing.T
	url        string // of the start page, without the last slash
	console    string // the host and port of the console itself
	mqtt       string
	ctx        context.Context
	mu         sync.Mutex
	violations []string // cross-origin requests, policy violations and script errors

	sections int // the number of links in the header
}

func startBroker(t *testing.T, set map[string]string) *rocketmqtt.Broker {
	t.Helper()
	broker, err := rocketmqtt.Start(t.Context(), rocketmqtt.Options{Set: set})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := broker.Close(); err != nil {
			t.Error(err)
		}
	})
	return broker
}

func startBrowser(t *testing.T, set map[string]string) *browser {
	t.Helper()
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Fatalf("%v; install it with: make tools-long", err)
	}
	port := porttest.Port(t)
	all := map[string]string{"consolePort": port}
	for k, v := range set {
		all[k] = v
	}
	broker := startBroker(t, all)
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox,
		chromedp.WindowSize(desktop, 900), chromedp.IgnoreCertErrors,
		chromedp.Flag("host-resolver-rules", "MAP "+proxyHost+" 127.0.0.1"))
	allocated, cancel := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(cancel)
	ctx, cancel := chromedp.NewContext(allocated)
	t.Cleanup(cancel)
	ctx, cancel = context.WithTimeout(ctx, timeout)
	t.Cleanup(cancel)
	br := &browser{t: t, url: "http://127.0.0.1:" + port, console: "127.0.0.1:" + port, mqtt: broker.Addr(), ctx: ctx, sections: 5}
	br.do() // launches the browser
	testutil.Must(t, chromedp.Listen(ctx, br.listen))
	for _, f := range []func() error{
		func() error { _, err := chromedp.Call(ctx, network.Enable, network.EnableParams{}); return err },
		func() error { _, err := chromedp.Call(ctx, runtime.Enable, cdp.Empty{}); return err },
		func() error { _, err := chromedp.Call(ctx, log.Enable, cdp.Empty{}); return err },
	} {
		testutil.Must(t, f())
	}
	return br
}

// home returns the field url to another goroutine.
func (br *browser) home() string {
	br.mu.Lock()
	defer br.mu.Unlock()
	return br.url
}

func (br *browser) listen(event any) {
	violation := ""
	switch e := event.(type) {
	case *network.EventRequestWillBeSent:
		if !strings.HasPrefix(e.Request.URL, br.home()+"/") {
			violation = "a request to " + e.Request.URL
		}
	case *runtime.EventExceptionThrown:
		violation = "the script failed: " + e.ExceptionDetails.Text
	case *log.EventEntryAdded: // content security policy violations arrive here
		if e.Entry.Source == log.EntrySourceSecurity {
			violation = e.Entry.Text
		}
	}
	if violation != "" {
		br.mu.Lock()
		defer br.mu.Unlock()
		br.violations = append(br.violations, violation)
	}
}

func (br *browser) do(actions ...chromedp.Action[struct{}]) {
	br.t.Helper()
	if err := chromedp.Do(br.ctx, actions...); err != nil {
		br.screenshot("failed")
		br.t.Fatal(err)
	}
}

// open navigates to a page.
func (br *browser) open(path string) {
	br.t.Helper()
	br.do(chromedp.Navigate(br.url+path), chromedp.WaitVisible(chromedp.CSS("main")))
}

// waitForText waits until the page contains the given text. The browser may navigate in the
// meantime.
func (br *browser) waitForText(text string) {
	br.t.Helper()
	var err error
	testutil.Eventually(br.t, fmt.Sprintf("the page shows %q", text), func() (has bool) {
		has, err = chromedp.Run(br.ctx, chromedp.Evaluate[bool](fmt.Sprintf(`document.body.innerText.includes(%q)`, text)))
		return err == nil && has
	}, func() string { return fmt.Sprint(err) })
}

// get runs an action and returns its result.
func get[T any](br *browser, a chromedp.Action[T]) T {
	br.t.Helper()
	v, err := chromedp.Run(br.ctx, a)
	if err != nil {
		br.screenshot("failed")
		br.t.Fatal(err)
	}
	return v
}

// screenshot saves an image of the whole page.
func (br *browser) screenshot(name string) {
	br.t.Helper()
	b, err := chromedp.Run(br.ctx, chromedp.FullScreenshot(100))
	if err != nil {
		br.t.Logf("failed to take the screenshot %s: %v", name, err)
		return
	}
	if err := os.WriteFile(filepath.Join(br.t.ArtifactDir(), name+".png"), b, 0o644); err != nil {
		br.t.Error(err)
	}
}

// checkWidth fails the test if the page is wider than its window.
func (br *browser) checkWidth(path string) {
	br.t.Helper()
	if overflow := get(br,
		chromedp.Evaluate[int](`document.documentElement.scrollWidth - document.documentElement.clientWidth`)); overflow > 0 {
		br.t.Errorf("%s is %d pixels wider than its window", path, overflow)
	}
}

// client connects an MQTT 5 client that never acknowledges messages.
func (br *browser) client(id string, filters ...string) *mqtttest.Client {
	br.t.Helper()
	c := mqtttest.Connect(br.t, br.mqtt, &mqtt.Connect{
		Version: mqtt.V5, ClientID: []byte(id), HasUsername: true, Username: []byte(id), ReceiveMaximum: 20, SessionExpiry: 3600,
	})
	c.Lenient = true
	if len(filters) > 0 {
		c.TrySubscribe(1, filters...)
	}
	return c
}

// An operator finds a client with the keyboard, watches its messages arrive, publishes to it, and
// disconnects it.
func TestFlow(t *testing.T) {
	br := startBrowser(t, nil)
	pump := br.client("pump-7", "fleet/7/#")
	br.open("/")
	br.waitForText("The broker is healthy")
	// the page handles this key, so no character is typed
	_, err := chromedp.Call(br.ctx, input.DispatchKeyEvent,
		input.DispatchKeyEventParams{Type: input.DispatchKeyEventTypeRawKeyDown, Key: "/", Code: "Slash"})
	testutil.Must(t, err)
	br.do(chromedp.KeyEvent("pump-7\r"))
	br.waitForText("fleet/7/#")

	br.open("/topics?filter=" + url.QueryEscape("fleet/#"))
	br.waitForText("No recent messages")
	br.client("sensor").Publish("fleet/7/temp", "21.5", 1)
	br.waitForText("21.5") // the page refreshes by itself
	br.do(chromedp.Click(chromedp.CSS("details.publish summary")))
	br.enter("topic", "fleet/7/set")
	br.enter("payload", "on\r")
	br.do(chromedp.Click(chromedp.CSS("details.publish button")))
	br.waitForText("The message was published.")
	for string(mqtttest.Await[mqtt.Publish](pump).Topic) != "fleet/7/set" {
	}

	br.open("/client?id=pump-7")
	br.click("Disconnect…")
	br.waitForText("Disconnect this client?")
	pump.Ping() // nothing has happened yet
	br.click("Disconnect")
	br.waitForText("The client was disconnected.")
	if end := mqtttest.Await[mqtt.Disconnect](pump); end.Code != mqtt.AdministrativeAction {
		t.Errorf("DISCONNECT reason code %v", end.Code)
	}
	br.waitForText("Disconnected by an operator")
	br.checkNoViolations()
}

// checkNoViolations fails the test if the browser made a cross-origin request or reported an error.
func (br *browser) checkNoViolations() {
	br.t.Helper()
	br.mu.Lock()
	defer br.mu.Unlock()
	for _, c := range br.violations {
		br.t.Error(c)
	}
}

// populate gives the broker clients, messages and events for the pages to show.
func (br *browser) populate() {
	br.t.Helper()
	c := br.client(evil, evil+"/#")
	c.PublishRetained(evil, evil, 1)
	br.client(evil + "2").MustSend(&mqtt.Disconnect{Code: mqtt.UnspecifiedError, Reason: evil})
	archive := br.client("archive-1", "fleet/#", "$share/archive/plant/+/state")
	for i := range 12 {
		one := br.client(fmt.Sprintf("pump-%d", i), fmt.Sprintf("fleet/%d/set", i))
		for j := range 8 {
			p := one.Message(fmt.Sprintf("fleet/%d/temp", i), fmt.Sprintf(`{"celsius": %d.%d}`, 20+i, j), 1)
			p.Retain = j == 7
			one.PublishPacket(p)
		}
		if i%4 == 3 {
			one.MustSend(&mqtt.Disconnect{})
		}
		if i%4 == 1 {
			// a protocol violation, so the server disconnects the client
			one.MustSend(&mqtt.Publish{Topic: []byte("a/+")})
		}
	}
	_ = archive // never acknowledges, so it falls behind
	for range 9 {
		br.client("flapper").Disconnect()
	}
	for _, payload := range []string{`{"valve":"open"}`, evil, "\xff\xfe"} {
		c.Publish("fleet/3/set", payload, 1)
		c.Publish("$delayed/3600/"+evil, payload, 1)
	}
	for _, key := range []string{"client:" + url.QueryEscape(evil+"2"), "address:192.0.2.0/24"} {
		br.post("/bans/add", url.Values{"key": {key}, "seconds": {"3600"}, "reason": {evil}})
	}
}

// post submits a form without the browser.
func (br *browser) post(path string, form url.Values) {
	br.t.Helper()
	resp, err := http.PostForm(br.url+path, form)
	testutil.Must(br.t, err)
	testutil.Must(br.t, resp.Body.Close())
}

// A user can log in and log out.
func TestLogin(t *testing.T) {
	br := startBrowser(t, map[string]string{"consolePassword": "correct horse", "consoleAddress": "127.0.0.1"})
	br.open("/clients")
	br.waitForText("Log in")
	br.sections = 0
	br.checkLayouts("login")
	br.enter("name", "admin")
	br.enter("password", "wrong\r")
	br.waitForText("Wrong user name or password")
	br.enter("password", "correct horse\r")
	br.waitForText("No clients are connected")
	br.waitUntil(`(document.querySelector(".account button").click(), true)`)
	br.waitForText("Log in")
	br.checkNoViolations()
}
