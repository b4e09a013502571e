package config

import (
	"fmt"
	"strings"
	"testing"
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
		t.Errorf("got %+v with %+v", b, b.Webhook)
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
		"other.topics=a":                    "webhook.other.url",
	} {
		if _, _, err := load(setting); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: got %v, want %q and no secret", setting, err, want)
		}
	}
}
