package console_test

import (
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// pathProxy serves a console under a path, as a reverse proxy does.
type pathProxy struct {
	t      *testing.T
	prefix string
	next   http.RoundTripper
}

func (p *pathProxy) RoundTrip(original *http.Request) (*http.Response, error) {
	r := original.Clone(original.Context())
	path, isInside := strings.CutPrefix(r.URL.Path, p.prefix+"/")
	if !isInside {
		p.t.Errorf("%s is outside %s", r.URL, p.prefix)
	}
	r.URL.Path = "/" + path
	r.Header.Set(api.PrefixHeader, p.prefix+"/")
	resp, err := p.next.RoundTrip(r)
	if err == nil {
		resp.Request = original
	}
	return resp, err
}

var anyAddress = regexp.MustCompile(`(?:href|src|action)="([^"#]+)`)

func trustLoopback(b *browser) {
	b.access.Forwarders = listen.Networks{netip.MustParsePrefix("127.0.0.1/32")}
}

// Every address on every page, every redirect and the cookie stay under the path of a proxy.
func TestUnderAPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const prefix = "/ops/mqtt"
		b := openSecured(t, true)
		trustLoopback(b)
		b.Transport = &pathProxy{t, prefix, b.Transport}
		b.addUser("pump")
		c := b.node.Connect("pump", asUser("pump"))
		c.Subscribe("$share/g/devices/pump/#", 1)
		c.PublishRetained("devices/pump/level", "1", 1)

		_, at, form := b.get(prefix + "/bans")
		if _, then, _ := b.post(prefix+"/login",
			url.Values{"name": {"alice"}, "password": {"alice"}, "to": {"/bans"}}); then != prefix+"/bans" {
			t.Errorf("the login at %s leads to %s", at, then)
		}
		if other, _ := url.Parse(b.url + "/ops/other/"); len(b.Jar.Cookies(other)) > 0 {
			t.Error("another application on the same host gets the cookie")
		}

		seen := map[string]bool{}
		var visit func(page string)
		visit = func(page string) {
			for _, m := range anyAddress.FindAllStringSubmatch(page, -1) {
				link := strings.ReplaceAll(m[1], "&amp;", "&")
				path, query, _ := strings.Cut(link, "?")
				name, _, _ := strings.Cut(query, "=")
				isSkipped := strings.Contains(link, "://") || strings.Contains(path, "/docs/design/") || strings.HasSuffix(path, ".js")
				if !strings.HasPrefix(link, prefix+"/") && !strings.Contains(link, "://") {
					t.Errorf("%s is outside %s", link, prefix)
				} else if !isSkipped && !seen[path+name] {
					seen[path+name] = true
					_, _, next := b.get(link)
					visit(next)
				}
			}
		}
		visit(form)
		if len(seen) < 60 {
			t.Errorf("only %d addresses were reached", len(seen))
		}

		for _, path := range []string{"/docs", "/search?search=pump", "/static"} {
			b.get(prefix + path) // the proxy checks the redirect
		}
		if _, at, _ := b.post(prefix+"/logout", nil); at != prefix+"/login" {
			t.Errorf("after logging out: %s", at)
		}
	})
}

func (b *browser) send(method, path string, header http.Header) (status int, at, page string) {
	b.t.Helper()
	r, err := http.NewRequestWithContext(b.t.Context(), method, b.url+path, http.NoBody)
	testutil.Must(b.t, err)
	r.Header = header
	return b.read(b.Do(r))
}

// A prefix counts only if it is from a trusted proxy, and cannot lead to another site.
func TestInvalidPrefix(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, true)
		check := func(prefix string) {
			if _, at, page := b.send(http.MethodGet, "/", http.Header{api.PrefixHeader: {prefix}}); at != "/login?to=%2F" ||
				!strings.Contains(page, `action="/login"`) {
				t.Errorf("with the prefix %q, the start page is %s:\n%s", prefix, at, page)
			}
		}
		check("/mqtt")

		trustLoopback(b)
		for _, prefix := range []string{"/", "mqtt", "//example.com", `/\example.com`, "/a/../b", "/..", "/a;Domain=b", `/a"`, "/a?b", "/a, /b"} {
			check(prefix)
		}
	})
}

func TestHintAboutTheHostHeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, true)
		for site, wantsHint := range map[string]bool{"": true, "cross-site": false} {
			header := http.Header{"Origin": {"http://mqtt.example.com:8080"}, "Sec-Fetch-Site": {site}}
			status, _, page := b.send(http.MethodPost, "/login", header)
			if status != http.StatusForbidden || strings.Contains(page, "pass on the Host header") != wantsHint {
				t.Errorf("Sec-Fetch-Site %q: %d %s", site, status, page)
			}
		}
	})
}
