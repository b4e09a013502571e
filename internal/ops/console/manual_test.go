package console_test

import (
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// missingPage is split, so that the check of all paths in the repository skips it.
const missingPage = "docs/" + "none.md"

// Every page and anchor that the code cites can be opened, and so can all that those link to.
func TestCitedPagesResolve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, sources := open(t, false), os.DirFS("../..")
		cited, linked := regexp.MustCompile(`docs/[\w/-]+\.md(#[\w-]+)?`), regexp.MustCompile(`<a href="([^":]*)"`)
		pages := map[string]string{}
		var check func(from, link string)
		check = func(from, link string) {
			path, anchor, _ := strings.Cut(link, "#")
			if pages[path] == "" {
				status, _, page := b.get(path)
				pages[path] = page
				if status != http.StatusOK {
					t.Errorf("%s cites %s: status %d", from, link, status)
				}
				_, article, _ := strings.Cut(page, "<article")
				if strings.Contains(article, ` style="`) || strings.Contains(article, "<img") {
					t.Errorf("%s has a style or an image that the console cannot show", path)
				}
				for _, m := range linked.FindAllStringSubmatch(article, -1) {
					check(path, m[1])
				}
			}
			if anchor != "" && !strings.Contains(pages[path], ` id="`+anchor+`"`) {
				t.Errorf("%s cites %s: no such anchor", from, link)
			}
		}
		testutil.Must(t, fs.WalkDir(sources, ".", func(name string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
				return err
			}
			text, err := fs.ReadFile(sources, name)
			for _, link := range cited.FindAllString(string(text), -1) {
				check(name, "/"+link)
			}
			return err
		}))
		if len(pages) < 50 {
			t.Errorf("only %d pages were reached", len(pages))
		}
		for _, path := range []string{"/" + missingPage, "/docs/guides", "/docs/embed.go"} {
			if status, _, _ := b.get(path); status != http.StatusNotFound {
				t.Errorf("%s: status %d", path, status)
			}
		}
	})
}

// Messages of released binaries, sample files and bookmarks refer to the pages of every release.
func TestReleasedPagesResolve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, false)
		released, err := os.ReadFile("testdata/released-pages.txt")
		testutil.Must(t, err)
		for name := range strings.FieldsSeq(string(released)) {
			if status, _, _ := b.get("/docs/" + name); status != http.StatusOK {
				t.Errorf("%s: status %d; add it to docs/moved.md", name, status)
			}
		}
		for name, want := range map[string]string{
			"security.md": "guides/authentication.md", "guides/security.md": "guides/authentication.md",
			"rocketmq.md": "rocketmq/setup.md", "design/rocketmq.md": "design/rocketmq.md",
		} {
			if _, at, _ := b.get("/docs/" + name); at != "/docs/"+want {
				t.Errorf("%s leads to %s, want %s", name, at, want)
			}
		}
	})
}

func TestOnlyRemediesLinkToTheManual(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "docs/guides/quic.md" // as a client may call itself
		b := openWith(t, false, func(o *admin.Options) {
			o.Problems.Raise("", admin.Problem{
				Name: "Example", Text: "the client " + name + " is stuck",
				Hint: `docs/operate/console.md explains <b>; allow "a\" ` + name + `" (docs/guides/revoking.md#bans), not ` + missingPage,
			})
		})
		b.node.Connect(name)
		for path, wants := range map[string][]string{
			"/": {`<a href="/docs/operate/console.md">The console</a> explains &lt;b&gt;`, `</a>), not ` + missingPage},

			"/settings": {`href="/docs/reference/configuration.md"`}, "/bridges": {`href="/docs/guides/bridges.md"`},
			"/clients": nil, "/why?client=" + url.QueryEscape(name): nil,
		} {
			_, _, page := b.get(path)
			if strings.Contains(page, `href="/`+name) {
				t.Errorf("%s links a client's name to the manual", path)
			}
			for _, want := range wants {
				if !strings.Contains(page, want) {
					t.Errorf("%s lacks %s:\n%s", path, want, page)
				}
			}
		}
	})
}

// Each result of a search leads to the section that has the words.
func TestSearchTheManual(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, result := open(t, false), regexp.MustCompile(`<li><a href="([^"#]*)#([^"]*)"`)
		for search, first := range map[string]string{
			"Trace a MESSAGE": "/docs/operate/console.md#trace-a-message", "forwardedForTrustedIPs": "", "retained bridge": "",
		} {
			_, _, page := b.get("/docs/README.md?search=" + url.QueryEscape(search))
			found := result.FindAllStringSubmatch(page, -1)
			if len(found) == 0 || !strings.Contains(page, "<mark>") || (first != "" && found[0][1]+"#"+found[0][2] != first) {
				t.Fatalf("%q finds %q", search, found)
			}
			for _, m := range found[:min(len(found), 8)] {
				if _, _, page := b.get(m[1]); !strings.Contains(page, ` id="`+m[2]+`"`) {
					t.Errorf("%q leads to %s#%s, which does not exist", search, m[1], m[2])
				}
			}
		}
		b.expectWords("/docs/?search=retained+xyzzy", "No results for")
	})
}

func TestSearchTheSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, false)
		for _, search := range []string{"MQTTPORT", "1883", "over+tcp"} {
			b.expectWords("/settings?search="+search, "Description mqttPort 1883 Port for MQTT over TCP.")
		}
		b.expectWords("/settings?search=port+quic", "No other setting matches.")
	})
}
