package console_test

import (
	"crypto/sha256"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// expect waits until the page at path contains all the given texts, and returns the page.
func (b *browser) expect(path string, texts ...string) (page string) {
	b.t.Helper()
	testutil.Eventually(b.t, fmt.Sprintf("%.100s shows %q", path, texts), func() bool {
		_, _, page = b.get(path)
		for _, text := range texts {
			if !strings.Contains(html.UnescapeString(page), text) {
				return false
			}
		}
		return true
	}, func() string { return fmt.Sprintf("%.6000s", page) })
	return page
}

// linkTo returns the address of the link with the given text.
func (b *browser) linkTo(page, text string) string {
	b.t.Helper()
	link := regexp.MustCompile(`href="([^"]*)"[^>]*>` + text + `<`).FindStringSubmatch(page)
	if link == nil {
		b.t.Fatalf("no link %q in:\n%.6000s", text, page)
	}
	return html.UnescapeString(link[1])
}

func TestTreePages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, false)
		c := b.node.Connect("dev-1")
		for i := range 120 {
			c.PublishRetained(fmt.Sprint("homeassistant/sensor/", i), "on", 0)
		}
		c.Publish("/leading/a&b=c %", "odd", 1)
		b.expect("/topics?branch=homeassistant/", "120 topics, 120 retained")
		page := b.expect("/topics?open=", "121 topics, ")
		page = b.expect(b.linkTo(page, "homeassistant"), ">sensor<")
		page = b.expect(b.linkTo(page, "sensor"), ">19<", "Browse all 120 topics")
		page = b.expect(b.linkTo(page, "Browse all 120 topics in this branch"), ">99<")
		b.expect(b.linkTo(page, "Next page"), ">100<", ">119<")
		b.expect(b.linkTo(b.expect("/topics?open=/&open=/leading/", "(empty)"), "a&amp;b=c %"), ">odd</pre>")

		b.expect("/search?search=homeassistant/sensor", "120 matching topics")
		b.expect("/search?search=ASSIST", "120 matching topics")
		b.expect("/topics?filter=homeassistant/sensor", "Browse 120 topics below")
		b.expect("/topics?filter=Homeassistant/sensor/7/", "Did you mean", ">homeassistant/sensor/7<")
		page = b.expect("/topics?filter=homeassistant/%23", "More retained messages")
		b.expect(b.linkTo(page, "Clear retained messages…"), "Clear 120 retained messages?", `name="expect" value="120"`)
	})
}

// The first page of Topics links to a value, and the tree stays as it is beside that value.
func TestTreeBesideTheValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, false)
		c := b.node.Connect("dev-1")
		for i := range 120 {
			c.PublishRetained(fmt.Sprint("site/a/fleet/pump-", i, "/state"), fmt.Sprint("value-", i), 1)
		}
		c.PublishRetained("home/hall/light", "on", 1)

		page := b.expect("/topics", "121 topics, ")
		b.expect(b.linkTo(page, "state"), ">value-0</pre>", ">light<", ">pump-19<")
		b.expect(b.linkTo(page, "light"), ">on</pre>", ">state<")
		if page := b.expect(b.linkTo(page, "site")); strings.Contains(page, ">fleet<") || !strings.Contains(page, ">light<") {
			t.Errorf("after collapsing a branch:\n%s", page)
		}

		// This topic is beyond the rows that a branch shows.
		page = b.expect("/topics?filter=site/a/fleet/pump-99/state", ">value-99</pre>", ">pump-99<", `<li aria-current="true">`)
		if page := b.expect(b.linkTo(page, "site"), ">value-99</pre>"); strings.Contains(page, ">pump-99<") {
			t.Errorf("the last branch cannot be collapsed:\n%s", page)
		}
		b.expect(b.linkTo(b.expect("/topics?search=pump-11"), "site/a/fleet/pump-110/state"), ">value-110</pre>", "11 matching topics")
	})
}

func TestTopicPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, false)
		c := b.node.Connect("dev-1")
		for i, one := range []struct {
			previous, current string
			want              []string
		}{
			{`{"a":{"b":[1]},"gone":true}`, `{"a":{"b":[2.50]},"new":null}`, []string{
				"\n    \"b\": [\n      2.50", `a.b[0]</dt><dd class="name"><del>1</del> <ins>2.50</ins>`,
				"<del>true</del>", `"values":[1,2.5]`,
			}},
			{"21.5", `"22"`, []string{`"label":"value","values":[21.5,22]`}},
			{`{"a":1,"b":1e999,"c":"NaN"}`, `{"c":"NaN", "b":1e999, "a":1}`, []string{"No value has changed", `"label":"a"`}},
			{"door is open now", "door is shut now", []string{"door is <del>open</del><ins>shut</ins> now"}},
			{"", "\x00\xff", []string{"00000000  00 ff", "of binary data"}},
			{"1", `{"late":"` + strings.Repeat("x", 5000) + `"}`, []string{"4.9 KiB of JSON"}},
			{"1", strings.Repeat("x", 300_000), []string{"The payload is cut. Download it to see all 293 KiB."}},
			{"1", strings.Repeat("[", 9000) + strings.Repeat("]", 9000), []string{`"Payload">[[[[`}},
			{"1", `{"` + strings.Repeat("k", 50_000) + `":[` + strings.Repeat("1,", 9000) + `1]}`, []string{"of JSON"}},
		} {
			name := fmt.Sprint("t/", i)
			c.Publish(name, one.previous, 1)
			c.Publish(name, one.current, 1)
			page := b.expect("/topics?filter="+name, one.want...)
			if len(page) > 400_000 {
				t.Errorf("%s: the page has %d bytes", name, len(page))
			}
			resp, err := b.Get(b.url + b.linkTo(page, "Download"))
			if _, _, body := b.read(resp, err); body != one.current || resp.Header.Get("Content-Type") != "application/octet-stream" ||
				!strings.HasPrefix(resp.Header.Get("Content-Disposition"), "attachment") {
				t.Errorf("%s: downloaded %d bytes with %v", name, len(body), resp.Header)
			}
			testutil.Must(t, resp.Body.Close())
		}
	})
}

// No page gives a viewer a payload, or anything that is derived from one.
func TestViewerSeesNoContent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, true)
		c := b.node.Connect("dev-1")
		c.PublishRetained("a", `{"secret":1}`, 1)
		c.PublishRetained("a", `{"secret":2}`, 1)
		b.post("/login", url.Values{"name": {"bob"}, "password": {"bob"}})
		for _, path := range []string{
			"/topics", "/topics?search=a", "/topics?filter=%23", "/topics?filter=a&message=retained", "/topics?filter=a&before=end",
		} {
			if page := b.expect(path, "visible to operators only"); strings.Contains(page, "secret") {
				t.Errorf("%s shows the payload", path)
			}
		}
		if page := b.expect("/retained/clear?filter=a", "Only operators can clear"); strings.Contains(page, "secret") {
			t.Error("the confirmation shows the payload")
		}
		if status, _, _ := b.get("/payload?topic=a&id=retained"); status != http.StatusForbidden {
			t.Errorf("download: %d", status)
		}
	})
}

func TestVendoredFilesArePinned(t *testing.T) {
	pins, err := os.ReadFile("static/uplot/README.md")
	testutil.Must(t, err)
	for _, name := range []string{"dist/uPlot.iife.min.js", "dist/uPlot.min.css"} {
		b, err := os.ReadFile("static/uplot/" + name)
		testutil.Must(t, err)
		if !strings.Contains(string(pins), fmt.Sprintf("%x  %s", sha256.Sum256(b), name)) {
			t.Errorf("%s does not have the checksum in static/uplot/README.md", name)
		}
	}
}
