package webhook

import (
	"net/http"
	"strings"
	"testing"
)

func TestExcerpt(t *testing.T) {
	w := &Config{URL: "http://app/in?v=1&key=hush%2Bhush", Header: http.Header{"Authorization": {"Basic c2VjcmV0"}}}
	long := strings.Repeat("é", maxExcerpt-4)
	for body, want := range map[string]string{
		"no such\r\n  pump: \xFF 1":         "no such pump: ? 1",
		"/in?v=1&key=hush%2Bhush hush+hush": "/in?v=1&key=*** ***",
		long + "c2VjcmV0, and more":         long + "***,",
	} {
		if got := w.excerpt(strings.NewReader(body)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestExcerptMasksThePath(t *testing.T) {
	w := &Config{URL: "http://app/T0/hush%20hush"}
	const body, want = "Cannot POST /T0/hush%20hush: no hook hush hush in T0", "Cannot POST ***: no hook *** in T0"
	if got := w.excerpt(strings.NewReader(body)); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
