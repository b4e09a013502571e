//go:build long

// Package console_test has people at a real browser, Chromium, use the console of a real broker. It is a module of its own: nothing else needs what drives the browser.
//
// With go test -artifacts, pictures of each page are kept.
package console_test

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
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

// patience is how long a test waits for what must come.
const patience = 50 * time.Second

// evil is what a client may be called.
const evil = `<img src=x onerror=document.title='owned'>`

// desk is a browser in front of the console of a broker.
type desk struct {
	t      *testing.T
	url    string
	mqtt   string
	ctx    context.Context
	mu     sync.Mutex
	beyond []string // requests to other origins, and what the page's policy or script complains about
}

func sit(t *testing.T, set map[string]string) *desk {
	t.Helper()
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Fatalf("%v; get it with: make tools-long", err)
	}
	port := porttest.Port(t)
	all := map[string]string{"consolePort": port}
	for k, v := range set {
		all[k] = v
	}
	broker, err := rocketmqtt.Start(t.Context(), rocketmqtt.Options{Set: all})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := broker.Close(); err != nil {
			t.Error(err)
		}
	})
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.WindowSize(1280, 900))
	allocated, cancel := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(cancel)
	ctx, cancel := chromedp.NewContext(allocated)
	t.Cleanup(cancel)
	ctx, cancel = context.WithTimeout(ctx, patience)
	t.Cleanup(cancel)
	d := &desk{t: t, url: "http://127.0.0.1:" + port, mqtt: broker.Addr(), ctx: ctx}
	d.do() // starts it
	testutil.Must(t, chromedp.Listen(ctx, d.listen))
	for _, f := range []func() error{
		func() error { _, err := chromedp.Call(ctx, network.Enable, network.EnableParams{}); return err },
		func() error { _, err := chromedp.Call(ctx, runtime.Enable, cdp.Empty{}); return err },
		func() error { _, err := chromedp.Call(ctx, log.Enable, cdp.Empty{}); return err },
	} {
		testutil.Must(t, f())
	}
	return d
}

func (d *desk) listen(event any) {
	complaint := ""
	switch e := event.(type) {
	case *network.EventRequestWillBeSent:
		if !strings.HasPrefix(e.Request.URL, d.url) {
			complaint = "a request to " + e.Request.URL
		}
	case *runtime.EventExceptionThrown:
		complaint = "the script failed: " + e.ExceptionDetails.Text
	case *log.EventEntryAdded: // what the policy refuses is here
		if e.Entry.Source == log.EntrySourceSecurity {
			complaint = e.Entry.Text
		}
	}
	if complaint != "" {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.beyond = append(d.beyond, complaint)
	}
}

func (d *desk) do(actions ...chromedp.Action[chromedp.Void]) {
	d.t.Helper()
	if err := chromedp.Do(d.ctx, actions...); err != nil {
		d.picture("failed")
		d.t.Fatal(err)
	}
}

// open goes to a page.
func (d *desk) open(path string) {
	d.t.Helper()
	d.do(chromedp.Navigate(d.url+path), chromedp.WaitVisible(chromedp.CSS("main")))
}

// shows waits until the page has a text. Meanwhile the browser may go from one page to another.
func (d *desk) shows(text string) {
	d.t.Helper()
	var err error
	testutil.Eventually(d.t, fmt.Sprintf("the page shows %q", text), func() (has bool) {
		has, err = chromedp.Run(d.ctx, chromedp.Evaluate[bool](fmt.Sprintf(`document.body.innerText.includes(%q)`, text)))
		return err == nil && has
	}, func() string { return fmt.Sprint(err) })
}

// get returns what an action finds.
func get[T any](d *desk, a chromedp.Action[T]) T {
	d.t.Helper()
	v, err := chromedp.Run(d.ctx, a)
	if err != nil {
		d.picture("failed")
		d.t.Fatal(err)
	}
	return v
}

// picture keeps one of the whole page.
func (d *desk) picture(name string) {
	d.t.Helper()
	b, err := chromedp.Run(d.ctx, chromedp.FullScreenshot(100))
	if err != nil {
		d.t.Logf("no picture %s: %v", name, err)
		return
	}
	if err := os.WriteFile(filepath.Join(d.t.ArtifactDir(), name+".png"), b, 0o644); err != nil {
		d.t.Error(err)
	}
}

// fits fails when the page is wider than its window.
func (d *desk) fits(path string) {
	d.t.Helper()
	if beyond := get(d, chromedp.Evaluate[int](`document.documentElement.scrollWidth - document.documentElement.clientWidth`)); beyond > 0 {
		d.t.Errorf("%s is %d pixels wider than its window", path, beyond)
	}
}

// client connects an MQTT 5 client that acknowledges nothing.
func (d *desk) client(id string, filters ...string) *mqtttest.Client {
	d.t.Helper()
	c := mqtttest.Connect(d.t, d.mqtt, &mqtt.Connect{
		Version: mqtt.V5, ClientID: []byte(id), HasUsername: true, Username: []byte(id), ReceiveMaximum: 20, SessionExpiry: 3600,
	})
	c.Lenient = true
	if len(filters) > 0 {
		c.TrySubscribe(1, filters...)
	}
	return c
}

// Somebody finds a client, sees what comes for it while he looks, and disconnects it; with the keyboard alone.
func TestFlow(t *testing.T) {
	d := sit(t, nil)
	pump := d.client("pump-7", "fleet/7/#")
	d.open("/")
	d.shows("All is well")
	_, err := chromedp.Call(d.ctx, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: input.DispatchKeyEventTypeRawKeyDown, Key: "/", Code: "Slash"}) // the page takes it: no character follows
	testutil.Must(t, err)
	d.do(chromedp.KeyEvent("pump-7\r"))
	d.shows("fleet/7/#")

	d.open("/topics?filter=" + url.QueryEscape("fleet/#"))
	d.shows("Nothing was published there lately")
	d.client("sensor").Publish("fleet/7/temp", "21.5", 1)
	d.shows("21.5") // without a click
	d.do(chromedp.Click(chromedp.CSS("details.publish summary")), chromedp.SendKeys(chromedp.CSS(`[name="topic"]`), "fleet/7/set"), chromedp.SendKeys(chromedp.CSS(`[name="payload"]`), "on\r"), chromedp.Click(chromedp.CSS("details.publish button")))
	d.shows("The message is published.")
	for string(mqtttest.Await[mqtt.Publish](pump).Topic) != "fleet/7/set" {
	}

	d.open("/client?id=pump-7")
	d.do(chromedp.Click(chromedp.CSS(`form[action="/client/disconnect"] button`)))
	d.shows("The connection has ended.")
	if end := mqtttest.Await[mqtt.Disconnect](pump); end.Code != mqtt.AdministrativeAction {
		t.Errorf("the client was told %v", end.Code)
	}
	d.shows("an operator has ended the connection")
	d.clean()
}

// A page is a client of its own: it connects, gets what others publish, and publishes.
func TestPageIsAClient(t *testing.T) {
	d := sit(t, nil)
	d.open("/try")
	press := func(form string) {
		d.do(chromedp.Click(chromedp.CSS("#" + form + " button")))
	}
	press("try-connect")
	d.shows("connected")
	press("try-subscribe")
	d.shows("subscribed")
	pump := d.client("pump-7", "fleet/7/set")
	pump.Publish("fleet/7/temp", evil, 1)
	d.shows(evil)
	d.do(chromedp.SendKeys(chromedp.CSS(`[name="topic"]`), "fleet/7/set"), chromedp.SendKeys(chromedp.CSS(`#try-publish [name="payload"]`), "on"))
	press("try-publish")
	if p := mqtttest.Await[mqtt.Publish](pump); string(p.Payload) != "on" || p.QoS != 1 {
		t.Errorf("the page has published %+v", p)
	}
	d.shows("published, and acknowledged")
	d.picture("try-used")
	press("try-connect")
	d.shows("not connected")
	d.clean()
}

// clean fails when the browser asked another origin for something, or complained.
func (d *desk) clean() {
	d.t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range d.beyond {
		d.t.Error(c)
	}
}

// On every page, on a desk and a phone, light and dark, names of clients are text, everything fits, and nothing comes from elsewhere.
func TestPages(t *testing.T) {
	d := sit(t, nil)
	d.busy()
	for _, path := range []string{
		"/", "/clients", "/client?id=" + url.QueryEscape(evil), "/client?id=archive-1", "/topics", "/topics?filter=%23", "/topics?filter=" + url.QueryEscape(evil), "/activity", "/storage", "/settings", "/why?client=archive-1&topic=fleet/1/set", "/follow", "/try", "/nowhere",
	} {
		name := strings.Trim(strings.Map(func(r rune) rune {
			if r >= 'a' && r <= 'z' {
				return r
			}
			return '-'
		}, path), "-")
		for _, look := range []struct {
			name          string
			width, height int64
			scheme        string
		}{{"light", 1280, 900, "light"}, {"dark", 1280, 900, "dark"}, {"phone", 390, 800, "light"}} {
			d.do(chromedp.EmulateViewport(look.width, look.height))
			_, err := chromedp.Call(d.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: look.scheme}}})
			testutil.Must(t, err)
			d.open(path)
			d.fits(path + " " + look.name)
			d.picture(name + "-" + look.name)
		}
		if get(d, chromedp.Evaluate[int](`document.querySelectorAll('img[src="x"]').length`)) > 0 || get(d, chromedp.Title()) == "owned" {
			t.Errorf("%s: the name of a client became a part of the page", path)
		}
	}
	d.clean()
}

// busy has a broker with much to show.
func (d *desk) busy() {
	d.t.Helper()
	c := d.client(evil, evil+"/#")
	c.PublishRetained(evil, evil, 1)
	d.client(evil + "2").MustSend(&mqtt.Disconnect{Code: mqtt.UnspecifiedError, Reason: evil})
	archive := d.client("archive-1", "fleet/#", "$share/archive/plant/+/state")
	for i := range 12 {
		one := d.client(fmt.Sprintf("pump-%d", i), fmt.Sprintf("fleet/%d/set", i))
		for j := range 8 {
			p := one.Message(fmt.Sprintf("fleet/%d/temp", i), fmt.Sprintf(`{"celsius": %d.%d}`, 20+i, j), 1)
			p.Retain = j == 7
			one.PublishPacket(p)
		}
		if i%4 == 3 {
			one.MustSend(&mqtt.Disconnect{})
		}
		if i%4 == 1 {
			one.MustSend(&mqtt.Publish{Topic: []byte("a/+")}) // it is cut off
		}
	}
	_ = archive // it acknowledges nothing, and falls behind
}

// People log in, and are logged out when they say so.
func TestLogin(t *testing.T) {
	d := sit(t, map[string]string{"consolePassword": "correct horse", "consoleAddress": "127.0.0.1"})
	d.open("/clients")
	d.shows("Log in")
	d.picture("login")
	d.do(chromedp.SendKeys(chromedp.CSS(`[name="name"]`), "admin"), chromedp.SendKeys(chromedp.CSS(`[name="password"]`), "wrong\r"))
	d.shows("Wrong user name or password")
	d.do(chromedp.SendKeys(chromedp.CSS(`[name="password"]`), "correct horse\r"))
	d.shows("No client is connected")
	d.do(chromedp.Click(chromedp.CSS(".who button")))
	d.shows("Log in")
	d.clean()
}
