package redact

import "testing"

func TestURL(t *testing.T) {
	for in, want := range map[string]string{
		"http://host/auth":                 "http://host/auth",
		"http://host/auth?token=s3cret":    "http://host/auth",
		"http://host/%u/${clientid}?a=b?c": "http://host/%u/${clientid}",
	} {
		if got := URL(in); got != want {
			t.Errorf("URL(%q) = %q, want %q", in, got, want)
		}
	}
}
