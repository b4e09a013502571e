package config

import "testing"

// Nodes of different releases compare the shared value as text.
func TestFormsOfWebhookURL(t *testing.T) {
	for _, c := range []struct{ url, origin string }{
		{"HTTPS://App.Example:8443/In?token=a", "https://app.example:8443"},
		{"http://app?mail=a", "http://app"},
		{"http://[::1]:80/a%2Fb#part", "http://[::1]:80"},
		{"http://bücher.example/ä", "http://bücher.example"},
	} {
		cfg := loadShared(t, "webhook.w.url="+c.url)
		address, _ := cfg.Webhooks["w"].Address()
		if shared := SharedValues(cfg, cfg)["webhook.w.url"]; shared != c.origin || address != c.origin {
			t.Errorf("%+v: got the shared value %q and the address %q", c, shared, address)
		}
	}
}
