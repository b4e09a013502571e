package config

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer/webhook"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
)

func TestWebhookSettings(t *testing.T) {
	load := func(setting string) (*Config, *Report, error) {
		return Load(Options{Set: []string{
			"webhook.app.url=https://app.test/in?key=hush", "webhook.app.topics=a/#; b/+", "webhook.app.headers=X-Key: hush",
			"webhook." + setting,
		}})
	}
	c, report, err := load("app.secret=whsec_" + strings.Repeat("hush", 8))
	if err != nil {
		t.Fatal(err)
	}
	if b := c.Webhooks["app"]; b.Describe().Name != "webhook/app" || len(b.Filters) != 2 || len(b.Keys) != 1 {
		t.Errorf("got %+v", b)
	}
	if strings.Contains(fmt.Sprint(report.Values), "hush") {
		t.Errorf("the report reveals a secret: %v", report.Values)
	}
	for setting, want := range map[string]string{
		"app.secret=hush":                   "at least 24 random bytes",
		"app.headers=hush":                  "header 1 does not have the form",
		"app.headers=webhook-id: hush":      "sets Webhook-Id itself",
		"app.topics=$share/g/a":             "without $share",
		"app.url=https://me:hush@app.test/": "webhook.app.url",
		"other.url=https://app.test/":       "webhook.other.topics is missing",
		"app.certFile=a.pem":                "must be set together",
		"app.format=xml":                    "json or raw",
		"other.topics=a":                    "webhook.other.url",
	} {
		if _, _, err := load(setting); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: got %v, want %q and no secret", setting, err, want)
		}
	}
}

func TestSuspiciousValuesAreAcceptedWithAWarning(t *testing.T) {
	for _, tt := range []struct {
		keys     string
		warnings map[string]string // by value
	}{
		{"webhook.app.topics", map[string]string{
			"a/+/b; c/#, $SYS/#": "", "küche/温度": "", `"a/b; c"`: "",
			"a/+/b out 1": "bridge's rule", "a/+/b c/+/d": "single filter", "a/b\tc": "U+0009", "a/b\u200b": "U+200B",
			`"a/b", "c"`: "quotes", "[a, b]": "brackets", "a/*": "wildcard", "a/${clientid}": "placeholder", "$events/x": "EMQX",
		}},
		{"webhook.app.url httpAclUrl", map[string]string{
			"https://a.test/in?key=hush&to=https://b.test": "",
			"https://a.test/in?hush  # live":               "comment", "https://a.test/in?hush#1": "not sent",
			"https://a.test/in POST":          "space",
			"https://a.test/,https://b.test/": "several", "https://a.test/in;": "punctuation", "https://a.test/in\u200b": "U+200B",
		}},
		{"webhook.app.headers httpAclHeaders", map[string]string{
			"A: text/plain; charset=utf-8; B: hush#1:2==;": "", "Cookie: a=1; SID=hush": "", "Accept: a/b, */*;q=0.8": "",
			"A: hush  # renewed": "comment", "A: hush; # renewed": "comment", "A: Bearer\u00a0hush": "U+00A0", "A: “hush”": "U+201C",
			`A: "hush"`: "quotes", "A: hush, B: 1": "another header", "A: hush B: 1": "another header",
			"A: 1; B:":         "header 2 has no value",
			"A: 1; X-Key=hush": "semicolon", "A: 1; Key hush": "semicolon", `A: hush\; B: 1`: "backslash", "A: ${hush}": "placeholder",
			"A: 1; #B: hush": "plain name",
		}},
	} {
		for key := range strings.FieldsSeq(tt.keys) {
			for value, want := range tt.warnings {
				_, report, err := Load(Options{Set: []string{key + "=" + value}, Base: []Setting{
					{Key: "webhook.app.url", Value: "https://a.test"},
					{Key: "webhook.app.topics", Value: "a"},
					{Key: "httpAclUrl", Value: "https://a.test"},
				}})
				got := strings.Join(slices.DeleteFunc(report.Warnings, func(w string) bool { return !strings.Contains(w, key+" ") }), "\n")
				if err != nil || !strings.Contains(got, want) || (want == "" && got != "") || strings.Contains(got, "hush") {
					t.Errorf("%s=%s: got %q and %v, want %q and no secret", key, value, got, err, want)
				}
			}
		}
	}
}

func TestSemicolonInHeader(t *testing.T) {
	for text, want := range map[string]string{
		"A: a/b; charset=utf-8; B: 1": "A: a/b; charset=utf-8|B: 1",
		`A: a/b\; charset=utf-8`:      "A: a/b; charset=utf-8",
		`A: a;to="http://b";B:1;`:     `A: a;to="http://b"|B:1`,
		`A: "a; B: b"`:                `A: "a|B: b"`,
	} {
		if got := strings.Join(splitHeaders(text), "|"); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

// Version 0.4 split at every semicolon. Whatever it accepted must keep its meaning.
func FuzzSplitHeaders(f *testing.F) {
	for _, s := range []string{"A: 1; B : 2;;", `A: 1\; B: "2; C: 3"`, "A:;\u00a0B\u2003\v:", "A: a; b=c", ";:"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		got := splitHeaders(s)
		headerLists().suspect(got)
		old, _ := list(";", "", func(string) error { return nil }).parse(s)
		if _, err := webhook.ParseHeaders(old); err == nil && !slices.Equal(got, old) {
			t.Errorf("got %q, want %q", got, old)
		}
	})
}

func TestWebhookTLSFiles(t *testing.T) {
	dir := t.TempDir()
	certtest.Write(t, dir, ConnectConf, "webhook.app.url=http://a.test\nwebhook.app.topics=a\nwebhook.app.caFile=ca.pem")
	if _, _, err := Load(Options{ConfDir: dir}); err == nil || !strings.Contains(err.Error(), "connect.conf:1) is not encrypted") {
		t.Errorf("without TLS: %v", err)
	}
	c, _ := mustLoad(t, Options{ConfDir: dir, Set: []string{"webhook.app.url=https://a.test"}})
	if got := c.Webhooks["app"].CAFile; got != filepath.Join(dir, "ca.pem") {
		t.Errorf("got %s", got)
	}
}
