package config

import "testing"

// Nodes of different releases compare the shared value as text.
func TestFormsOfWebhookURL(t *testing.T) {
	for _, c := range []struct{ url, shared, address string }{
		{"HTTPS://App.Example:8443/In?token=a", "https://app.example:8443", "https://App.Example:8443/In"},
		{"http://app?mail=a", "http://app", "http://app"},
		{"http://[::1]:80/a%2Fb#part", "http://[::1]:80", "http://[::1]:80/a%2Fb"},
		{"http://bücher.example/ä", "http://bücher.example", "http://bücher.example/%C3%A4"},
	} {
		cfg := loadShared(t, "webhook.w.url="+c.url)
		address, _ := cfg.Webhooks["w"].Address()
		if shared := SharedValues(cfg, cfg)["webhook.w.url"]; shared != c.shared || address != c.address {
			t.Errorf("%+v: got the shared value %q and the address %q", c, shared, address)
		}
	}
}

func TestQueryOfSettingIsMasked(t *testing.T) {
	var k Key
	secretQuery(&k)
	for value, want := range map[string]string{
		"":                    "",
		"http://h/x":          "http://h/x",
		"http://h/x?":         "http://h/x?",
		"http://h/x?mail=a@b": "http://h/x?********",
		"http://h?mail=a@b":   "********",
		"http://u:p@h/x":      "********",
		"http://u:p/q@h/x":    "********",
		"a:1,ws://b/x?t=1,c":  "a:1,ws://b/x?********",
	} {
		if got := k.Redact(value); got != want {
			t.Errorf("%q became %q, want %q", value, got, want)
		}
	}
}
